// What the actions in calls/ have at hand: a seeded choice, the clock, the sessions, and a way to call the machines.
// They learn the state only from replies and notices, so they run against any release.

import { decodeNotice, decodeReply, encodeCall } from "../../src/kernel/protocol/calls.ts";
import { COMMIT_LEVELS } from "../../src/services/commit/levels.ts";
import { Random } from "../../src/testing/simulator/world/random.ts";
import type { Loose } from "../services/jobs/support.ts";
import { type Entry, type Replica, SYSTEM } from "./replica.ts";
import { callKey, extremeOf, fitted, schemasOf } from "./schemas.ts";

export type Execute = (entry: Entry) => ReturnType<Replica["execute"]>;

/** By name: how often the action is chosen, and the action. */
export type Actions = Record<string, [weight: number, act: () => unknown]>;

const nested = (levels: number) => (levels === 0 ? 0 : [nested(levels - 1)]);

export class Generator {
  readonly random: Random;
  readonly sessions = ["1.1", "1.2", "1.3"];
  session = "1.1";
  versions: Record<string, number> = {};
  seqno = 0;
  now = 0;
  calendarOffset: number | undefined;
  deadline: number | undefined;
  /** The share of calls with extreme or invalid fields, and of values that are large or deep. */
  oddity: number;
  bulkiness: number;
  rareChance = 0.12;
  /** Called with each notice. */
  readonly listeners: ((machine: string, session: string, notice: Loose) => void)[] = [];
  /** While set, the next call goes through this instead of into the log. It returns the call's value. */
  relay: ((kind: string, body: Uint8Array) => Loose) | undefined;
  readonly #build: Loose;
  readonly #schemas: Map<string, Loose>;
  readonly #execute: Execute;

  constructor(build: Loose, seed: number, execute: Execute) {
    this.random = new Random(seed);
    this.oddity = this.pick(0, 0.02, 0.1);
    this.bulkiness = this.pick(0, 0, 0.02, 0.1);
    this.#build = build;
    this.#schemas = schemasOf(build);
    this.#execute = execute;
  }

  get date(): number {
    return this.now + (this.calendarOffset ?? 0);
  }

  readonly pick = (...choices: Loose[]): Loose => this.random.pick(choices);
  readonly chance = (probability: number) => this.random.chance(probability);
  readonly maybe = (...choices: Loose[]) => (this.chance(0.4) ? this.pick(...choices) : undefined);
  readonly seldom = (...choices: Loose[]) => (this.chance(this.rareChance) ? this.pick(...choices) : undefined);
  readonly some = (max: number, item: (index: number) => Loose) =>
    Array.from({ length: this.random.integer(1, max) }, (_, index) => item(index));

  /** A user's data. The sizes and depths lie on both sides of the limits. */
  readonly value = () => {
    const { pick, chance } = this;
    // Some runs begin with large values only, so that a table of small ones is empty.
    if (chance(this.bulkiness) || (this.bulkiness > 0 && this.seqno < 10))
      return "x".repeat(pick(900, 5000, 16_100, 17_000, 40_000, 66_000, 132_000));
    if (chance(this.oddity)) return nested(pick(31, 32, 33));
    return pick(
      undefined,
      null,
      -0,
      "é\ud800",
      "x".repeat(150),
      { 2: 1n, a: new Date(5) },
      new Map([[1, new Uint8Array(300)]]),
    );
  };

  entry(kind: Entry["kind"], more: Partial<Entry> = {}) {
    const { now, calendarOffset, session } = this;
    const outcome = this.#execute({ kind, seqno: ++this.seqno, now, calendarOffset, session, ...more });
    this.deadline = outcome.deadline;
    for (const { session, body } of outcome.notices ?? []) {
      const { machine, value } = decodeNotice(body);
      for (const listener of this.listeners) listener(machine, session, value);
    }
    return outcome;
  }

  /**
   * `run` sends a command and `ask` a query. Each returns the reply's value, or `undefined` if the call was refused.
   */
  callsOf(machine: string) {
    return {
      run: (name: string, input?: unknown) => this.#call("command", machine, name, input),
      ask: (name: string, input?: unknown) => this.#call("query", machine, name, input),
    };
  }

  #call(kind: "command" | "query", machine: string, name: string, wanted: unknown): Loose {
    const schema = this.#schemas.get(callKey(machine, this.versions[machine], kind, name));
    const isOdd = this.chance(this.oddity);
    if (schema === undefined && !isOdd) return undefined;
    const odd = (leaf, value) => {
      if (leaf.type !== "any" && this.chance(0.02)) return this.pick(-1, "text", null);
      return (this.chance(0.25) ? extremeOf(leaf, this.random) : undefined) ?? value;
    };
    const isUnfitted = schema === undefined || (isOdd && this.chance(0.1));
    const input = isUnfitted ? wanted : fitted(schema, wanted, isOdd ? odd : undefined);
    const body = encodeCall(machine, name, input, this.#versionOf(machine, name, wanted)).slice();
    const { relay } = this;
    this.relay = undefined;
    return relay ? relay(kind, body) : (decodeReply(this.entry(kind, { body }).reply) as Loose).value;
  }

  #versionOf(machine: string, name: string, input: unknown): number {
    if (machine !== SYSTEM) return this.versions[machine] ?? 1;
    if (name === "commit") return levelOfCommit(input);
    if (name === "call") return COMMIT_LEVELS.jobCalls;
    return this.#build.GATEWAY_MACHINE.client.lowestVersion(name, input).version;
  }
}

/** The lowest feature level that has this commit. The logs of earlier releases have it in that version. */
function levelOfCommit(input: unknown): number {
  const { jobs } = Object(input);
  const isNew = Array.isArray(jobs) && jobs.some((job) => (job?.maxBackoffMs ?? job?.jitter) !== undefined);
  return COMMIT_LEVELS[isNew ? "backoffInCommit" : "commit"];
}
