// Generated programs for lock clients. A script is plain data, so that a failing one can be printed and cut down.
import { SeededRandom } from "../../../../src/kernel/util/random.ts";

const METHODS = [
  "request",
  "request",
  "request",
  "acquire",
  "acquire",
  "acquire",
  "requestAll",
  "acquireAll",
  "permit",
];
const OTHER_ACTIONS = [
  "release",
  "releaseOwn",
  "abort",
  "abort",
  "check",
  "check",
  "block",
  "query",
  "uncache",
  "return",
];
const FAULTS = ["failOver", "transient", "lose", "expire"];
const CACHES = [
  false,
  { minReuses: 0, idleMs: 10_000 },
  { minReuses: 0, idleMs: 10_000 },
  { minReuses: 1, idleMs: 20 },
  { minReuses: 0, size: 1 },
];

/** Callbacks, abort listeners and the code after a request call the client again, down to this depth. */
const MAX_DEPTH = 2;

class Generator {
  readonly #random: SeededRandom;
  readonly #names: string[];
  readonly #sharedChance: number;
  readonly hasSteals: boolean;
  #requests = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(Math.imul(seed, 0x85ebca6b));
    this.#names = ["x", "y", "z"].slice(0, this.pick([1, 2, 2, 3]));
    this.#sharedChance = this.pick([0, 0.3, 0.7]);
    this.hasSteals = this.chance(0.3);
  }

  next() {
    return this.#random.next();
  }

  pick(all) {
    return all[Math.floor(this.next() * all.length)];
  }

  chance(probability: number) {
    return this.next() < probability;
  }

  /** With this probability one or more actions, and otherwise none. */
  actions(depth: number, probability: number) {
    return depth <= MAX_DEPTH && this.chance(probability) ? [this.action(depth), ...this.actions(depth, 0.4)] : [];
  }

  action(depth: number) {
    if (this.chance(depth === 0 ? 0.74 : 0.4)) return this.#request(depth);
    if (this.chance(0.02)) return { do: this.pick(["close", "drain", "closeAtOnce"]) };
    const name = this.pick(this.#names);
    return { do: this.pick(OTHER_ACTIONS), which: this.next(), name, ms: this.pick([0.6, 1.5, 6]) };
  }

  #request(depth: number) {
    const method = this.pick(METHODS);
    const isShared = method !== "permit" && this.chance(this.#sharedChance);
    return {
      do: "ask",
      id: ++this.#requests,
      method,
      names: [this.pick(this.#names), this.pick(this.#names)],
      options: { ...(isShared && { mode: "shared" }), ...(this.chance(0.6) && this.#options(method, isShared)) },
      hold: this.pick([0, 0, "microtask", 0.5, 2, 6, 25]),
      throws: this.chance(0.15),
      listens: this.chance(0.8),
      inside: this.actions(depth + 1, 0.2),
      onAbort: this.actions(depth + 1, 0.6),
      after: this.actions(depth + 1, 0.15),
    };
  }

  /** `signal` names the source of the signal. */
  #options(method: string, isShared: boolean) {
    const maySteal = this.hasSteals && !isShared && (method === "request" || method === "acquire");
    const how = this.chance(0.2)
      ? { ifAvailable: true }
      : maySteal && this.chance(0.3)
        ? { steal: true }
        : this.chance(0.45) && { signal: this.pick(["own", "own", "common", "lock", "job"]) };
    return {
      ...how,
      ...(this.chance(0.2) && { timeoutMs: this.pick([1, 3, 10, 40]) }),
      ...(this.chance(0.3) && { maxHoldMs: this.pick([1, 2, 5, 15]) }),
      ...(method !== "permit" && !isShared && this.chance(0.08) && { lockDelayMs: this.pick([3, 20]) }),
    };
  }
}

export function scriptOf(seed: number, length: number) {
  const generator = new Generator(seed);
  const clients = generator.pick([1, 2, 2, 3]);
  const maxGapMs = generator.pick([1, 4, 10]);
  const steps = Array.from({ length }, () => ({
    afterMs: generator.next() * maxGapMs,
    client: generator.chance(0.5) ? 0 : Math.floor(generator.next() * clients),
    actions: generator.chance(0.1)
      ? [{ do: generator.pick(FAULTS) }]
      : [generator.action(0), ...generator.actions(0, 0.45)],
  }));
  return {
    seed,
    clients,
    steps,
    hasSteals: generator.hasSteals,
    cache: generator.pick(CACHES),
    latencyMs: generator.pick([0.2, 1, 3]),
    tokens: generator.pick([4, 8, Number.POSITIVE_INFINITY]),
    repeats: generator.pick([0, 0.2]),
    onLost: generator.actions(1, 0.3),
    /** What the monotonic clock shows of a pause. It may show nothing if the computer was suspended. */
    pauseMs: generator.pick([0, 1.5, 30]),
    /** When the timer of an expired session fires, if nothing has noticed the expiry before. */
    noticedAfterMs: generator.pick([0, 3, 20]),
  };
}

export type Script = ReturnType<typeof scriptOf>;
