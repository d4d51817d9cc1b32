/**
 * Defines `Order`, with which a call declares which of the client's earlier calls it must not overtake, for example
 * those that write the same key. `WriteQueue` enforces these declarations.
 * @module
 */

/** Which earlier calls a call must not overtake. */
export interface Order {
  /** The keys that the call writes or checks. The call waits for earlier calls that share a key. */
  readonly keys?: readonly string[];
  /** Stands for all keys with this prefix. */
  readonly prefix?: string;
  /** Calls that share a lane stay in order. Unlike a wait for a key, a wait in a lane does not *displace* a call. */
  readonly lanes?: readonly string[];
  /** Whether the call also waits for every *displaced* call, which waits for a key or behind another such call. */
  readonly followsAll?: boolean;
  /** The call also waits for all calls with `keys` or a `prefix` that were queued at or after this position. */
  readonly since?: number;
  readonly group?: Group;
}

/** Calls of one group may be in progress together, because they commute or because their sender orders them. */
export interface Group {
  /** Sends the group's batched calls. A group with this method limits the number of its calls in progress itself. */
  flush?(): void;
}

/** Returns a command's order. Called only while the queue is not empty. `input` is not yet validated. */
export type OrderOf = (command: string, input: unknown) => Order;

/** The order of a command that declares none. */
export const FOLLOWS_ALL: Order = { followsAll: true };

/** For a command that never has to wait, because no other client acts on its effect, such as a heartbeat. */
export const unordered: OrderOf = () => ({});

/** Marks the options of a command whose call has already left the queue, so that it is not queued again. */
export const IN_TURN: unique symbol = /* @__PURE__ */ Symbol("viewstamp.inTurn");
/** Marks a command's options to add `followsAll`. Registered, so that another copy of the package can set it. */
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
