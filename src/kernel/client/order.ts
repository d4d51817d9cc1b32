/**
 * Defines `Order`, with which a call declares which of the client's earlier calls it must not overtake, for example
 * those that write the same key. `WriteQueue` enforces these declarations.
 * @module
 */

/** Which earlier calls a call must not overtake. */
export interface Order {
  /** The keys that the call writes or checks. It follows the earlier calls that share one. */
  readonly keys?: readonly string[];
  /** Stands for all keys that begin with it. */
  readonly prefix?: string;
  /** Names that order calls as keys do. A call that waits only in a lane delays nothing outside its keys and lanes. */
  readonly lanes?: readonly string[];
  /** Whether the call also follows every *displaced* call: one that waits for a key, or follows another that does. */
  readonly followsAll?: boolean;
  /** The call also follows the calls with `keys` or a `prefix` from this position of the queue on, even long ones. */
  readonly since?: number;
  readonly group?: Group;
}

/** Calls that may be under way side by side, because they commute, or because one sender keeps their order. */
export interface Group {
  /** Sends the calls that the sender has gathered. A group with this method limits its calls in progress itself. */
  flush?(): void;
}

/** Called only while the queue is not empty. The input may have any shape. */
export type OrderOf = (command: string, input: unknown) => Order;

/** The order of a command that declares none. */
export const FOLLOWS_ALL: Order = { followsAll: true };

/** For a command that lets no other client go on, such as a worker's heartbeat. It never waits. */
export const unordered: OrderOf = () => ({});

/** Marks the options of a command that is part of a call whose turn has come. */
export const IN_TURN: unique symbol = /* @__PURE__ */ Symbol("viewstamp.inTurn");
/** In the options of a typed client's command, adds `followsAll`. Channels may come from another copy of the package. */
export const FOLLOWS: unique symbol = /* @__PURE__ */ Symbol.for("viewstamp.follows");

export function inTurn<Options extends object>(options: Options | undefined): Options {
  return { ...options, [IN_TURN]: true } as unknown as Options;
}

/** The keys, prefixes and lanes of some calls, each with the number of calls that name it. */
export class Names {
  readonly #keys: Map<string, number> = new Map();
  readonly #prefixes: Map<string, number> = new Map();
  readonly #lanes: Map<string, number> = new Map();

  count({ keys = [], prefix, lanes = [] }: Order, change: 1 | -1): void {
    for (const key of keys) count(this.#keys, key, change);
    if (prefix !== undefined) count(this.#prefixes, prefix, change);
    for (const lane of lanes) count(this.#lanes, lane, change);
  }

  sharesKey({ keys = [], prefix }: Order): boolean {
    const isCovered = (key: string): boolean => this.#prefixes.keys().some((one) => key.startsWith(one));
    if (prefix === undefined) return keys.some((key) => this.#keys.has(key) || isCovered(key));
    const isBelow = (name: string): boolean => name.startsWith(prefix);
    return isCovered(prefix) || this.#prefixes.keys().some(isBelow) || this.#keys.keys().some(isBelow);
  }

  sharesLane({ lanes = [] }: Order): boolean {
    return lanes.some((lane) => this.#lanes.has(lane));
  }
}

function count(counts: Map<string, number>, name: string, change: number): void {
  const sum = (counts.get(name) ?? 0) + change;
  if (sum > 0) counts.set(name, sum);
  else counts.delete(name);
}
