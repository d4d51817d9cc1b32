/**
 * Checks that a register's history is linearizable, by Wing and Gong's search with Lowe's memoisation ("Testing for
 * linearizability", 2017). It tries the operations in every order that real time allows, and never retries a set of
 * operations with the same resulting value. All values that no operation observed count as one.
 * @module
 */
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { HistoryEntry, RegisterOp } from "./history.ts";

export type Verdict = "linearizable" | "violated" | "unknown";

export interface CheckLimits {
  /** After this many steps the verdict is `unknown`, which fails the run because nothing was proved. */
  readonly steps?: number;
  /** Whether absent and empty are the same. */
  readonly absentIsEmpty?: boolean;
}

const DEFAULT_STEPS = 5_000_000;

type Value = string | null;

/** A step of the search. If it is `forced`, no alternative could be better, so backtracking skips it. */
interface Choice {
  readonly node: Node;
  readonly value: Value;
  readonly forced: boolean;
}

interface Node {
  readonly entry: number;
  readonly isCall: boolean;
  /** The end that belongs to a call. */
  match: Node | undefined;
  previous: Node | undefined;
  next: Node | undefined;
}

/** Checks the history of one register, which is absent at first. */
export function checkRegister(history: readonly HistoryEntry<RegisterOp>[], limits: CheckLimits = {}): Verdict {
  const ops = relevant(limits.absentIsEmpty ? history.map(withoutEmpty) : history);
  const apply = limits.absentIsEmpty ? applyWithEmpty : applyOp;
  const visible = new VisibleValues(ops);
  const head = linkedEvents(ops);
  const taken = new Taken(ops.length);
  const seen = new Map<number, Set<Value>>();
  const stack: Choice[] = [];
  let steps = limits.steps ?? DEFAULT_STEPS;
  let left = ops.reduce((count, op) => count + (op.end === undefined ? 0 : 1), 0);
  let value: Value = null;
  let node = head.next;
  const take = (chosen: Node, after: Value, forced: boolean): void => {
    stack.push({ node: chosen, value, forced });
    value = after;
    lift(chosen);
    if ((ops[chosen.entry] as Entry).end !== undefined) left--;
    node = head.next;
  };
  while (left > 0) {
    if (steps-- <= 0) return "unknown";
    if (node?.isCall) {
      const { entry } = node;
      const { op } = ops[entry] as Entry;
      const after = visible.simplest(apply(value, op));
      if (after === undefined) node = node.next;
      else if (observes(op) || visible.isInvisibleWrite(op, value, after)) {
        // An operation without a visible effect is best taken as soon as it fits.
        taken.flip(entry);
        take(node, after, true);
      } else if (firstTime(seen, taken, entry, after)) take(node, after, false);
      else node = node.next;
      continue;
    }
    // An operation has ended without being taken, or none is left to try, so backtrack.
    let last: Choice | undefined;
    do {
      last = stack.pop();
      if (last === undefined) return "violated";
      taken.flip(last.node.entry);
      if ((ops[last.node.entry] as Entry).end !== undefined) left++;
      lower(last.node);
    } while (last.forced);
    value = last.value;
    node = last.node.next;
  }
  return "linearizable";
}

/** Checks each key on its own: a history is linearizable if and only if those of its keys are. */
export function checkRegisters(
  histories: ReadonlyMap<string, readonly HistoryEntry<RegisterOp>[]>,
  limits: CheckLimits = {},
): { readonly verdict: Verdict; readonly key: string | undefined } {
  let unknown: string | undefined;
  for (const [key, history] of histories) {
    const verdict = checkRegister(history, limits);
    if (verdict === "violated") return { verdict, key };
    if (verdict === "unknown") unknown ??= key;
  }
  return { verdict: unknown === undefined ? "linearizable" : "unknown", key: unknown };
}

type Entry = HistoryEntry<RegisterOp>;

/** Whether it leaves the register as it is. */
function observes(op: RegisterOp): boolean {
  return op.type === "get" || (op.type === "cas" && !op.done);
}

/** The values that some operation can observe. The search treats all others as one. */
class VisibleValues {
  readonly #named: readonly string[];
  readonly #isSeen: Map<string, boolean> = new Map();
  /** Some operation saw only that a value existed, or that it differed from a given one. */
  readonly #indirect: boolean;
  #unseen: string | undefined;

  constructor(ops: readonly Entry[]) {
    const named = new Set(ops.flatMap(({ op }) => valuesSeenBy(op)));
    this.#named = [...named].filter((value) => value !== null);
    this.#indirect = ops.some(({ op }) => seesIndirectly(op));
  }

  /** Returns the value, or one representative if no operation can observe it, even after appends. */
  simplest(value: Value | undefined): Value | undefined {
    if (typeof value !== "string" || this.#has(value)) return value;
    return (this.#unseen ??= value);
  }

  /** Whether the operation replaces one unobserved value with another. Taking it now is as good as taking it later. */
  isInvisibleWrite(op: RegisterOp, before: Value, after: Value): boolean {
    if (this.#indirect || before !== after || after !== this.#unseen) return false;
    return op.type !== "append" || !this.#named.some((value) => value.includes(op.value));
  }

  #has(start: string): boolean {
    let isSeen = this.#isSeen.get(start);
    if (isSeen === undefined) {
      isSeen = this.#named.some((value) => value.startsWith(start));
      this.#isSeen.set(start, isSeen);
    }
    return isSeen;
  }
}

function valuesSeenBy(op: RegisterOp): Value[] {
  if (op.type === "get") return [op.value];
  if (op.type === "append") return [];
  return [...(op.type === "cas" ? [op.from] : []), ...(op.found === undefined ? [] : [op.found])];
}

function seesIndirectly(op: RegisterOp): boolean {
  return op.type === "put" ? op.hadValue === true : op.type === "cas" && !op.done && op.found === undefined;
}

/**
 * Drops operations with an unknown outcome whose value was never observed. All writes stay if a value could be observed
 * indirectly: through an append, or a reply that reveals only part of it.
 */
function relevant(history: readonly Entry[]): Entry[] {
  const seen = new Set<Value>();
  let indirect = false;
  for (const { op, end } of history) {
    if (op.type === "append" || (op.type === "put" && op.hadValue)) indirect = true;
    if (op.type === "get" && end !== undefined) seen.add(op.value);
    if (op.type === "put" && op.found !== undefined) seen.add(op.found);
    if (op.type === "cas") {
      seen.add(op.from);
      if (op.found !== undefined) seen.add(op.found);
      else if (!op.done) indirect = true;
    }
  }
  return history.filter(({ op, end }) => {
    if (end !== undefined) return true;
    if (observes(op)) return false;
    return indirect || seen.has(op.type === "cas" ? op.to : op.value);
  });
}

/** The value after it, or `undefined` if it cannot have happened on this value. */
function applyOp(value: Value, op: RegisterOp): Value | undefined {
  switch (op.type) {
    case "get":
      return value === op.value ? value : undefined;
    case "put":
      if (op.hadValue && value === null) return undefined;
      return op.found === undefined || op.found === value ? op.value : undefined;
    case "append":
      return (value ?? "") + op.value;
    case "cas":
      if ((value === op.from) !== op.done || (op.found !== undefined && op.found !== value)) return undefined;
      return op.done ? op.to : value;
  }
}

/** The same operation with absent for every empty value that it names. */
function withoutEmpty(entry: Entry): Entry {
  if (entry.op.type === "append") return entry;
  const named = Object.entries(entry.op).map(([name, value]) => [name, value === "" ? null : value]);
  return { ...entry, op: Object.fromEntries(named) as RegisterOp };
}

function applyWithEmpty(value: Value, op: RegisterOp): Value | undefined {
  const after = applyOp(value, op);
  return after === "" ? null : after;
}

/** Takes `entry`, unless that set of operations was already tried with this value. Returns whether it was taken. */
function firstTime(seen: Map<number, Set<Value>>, taken: Taken, entry: number, value: Value): boolean {
  taken.flip(entry);
  const values = seen.get(taken.key);
  if (values === undefined) seen.set(taken.key, new Set([value]));
  else if (values.has(value)) taken.flip(entry);
  else values.add(value);
  return values === undefined || taken.has(entry);
}

/** A set of operations with a 53-bit Zobrist hash: the XOR of a random number for each member. */
class Taken {
  readonly #in: Uint8Array;
  readonly #high: Uint32Array;
  readonly #low: Uint32Array;
  #keyHigh = 0;
  #keyLow = 0;

  constructor(size: number) {
    this.#in = new Uint8Array(size);
    this.#high = new Uint32Array(size);
    this.#low = new Uint32Array(size);
    const random = new Random(size);
    for (let i = 0; i < size; i++) {
      this.#high[i] = random.bits() >>> 11;
      this.#low[i] = random.bits();
    }
  }

  get key(): number {
    return this.#keyHigh * 0x1_0000_0000 + this.#keyLow;
  }

  has(entry: number): boolean {
    return this.#in[entry] === 1;
  }

  /** Adds or removes an operation. */
  flip(entry: number): void {
    this.#in[entry] = 1 - (this.#in[entry] as number);
    this.#keyHigh = (this.#keyHigh ^ (this.#high[entry] as number)) >>> 0;
    this.#keyLow = (this.#keyLow ^ (this.#low[entry] as number)) >>> 0;
  }
}

/** Calls and ends in time order. At equal times calls come first, so that the operations overlap. */
function linkedEvents(ops: readonly HistoryEntry<RegisterOp>[]): Node {
  const events: { readonly time: number; readonly node: Node }[] = [];
  ops.forEach((op, entry) => {
    const end: Node = { entry, isCall: false, match: undefined, previous: undefined, next: undefined };
    const call: Node = {
      entry,
      isCall: true,
      match: op.end === undefined ? undefined : end,
      previous: undefined,
      next: undefined,
    };
    events.push({ time: op.call, node: call });
    if (op.end !== undefined) events.push({ time: op.end, node: end });
  });
  events.sort(
    (a, b) => a.time - b.time || Number(b.node.isCall) - Number(a.node.isCall) || a.node.entry - b.node.entry,
  );
  const head: Node = { entry: -1, isCall: false, match: undefined, previous: undefined, next: undefined };
  let last = head;
  for (const { node } of events) {
    last.next = node;
    node.previous = last;
    last = node;
  }
  return head;
}

function lift(call: Node): void {
  unlink(call);
  if (call.match !== undefined) unlink(call.match);
}

function lower(call: Node): void {
  if (call.match !== undefined) relink(call.match);
  relink(call);
}

function unlink(node: Node): void {
  (node.previous as Node).next = node.next;
  if (node.next !== undefined) node.next.previous = node.previous;
}

function relink(node: Node): void {
  (node.previous as Node).next = node;
  if (node.next !== undefined) node.next.previous = node;
}
