/**
 * Clients that read and write registers and add to tallies. Values never repeat, and every outcome is recorded for the
 * checker.
 * @module
 */

import type { ClientCore } from "../../../../src/kernel/client/contract.ts";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import type { AskState, ClientProcess } from "../../../../src/testing/simulator/workload/contract.ts";
import type { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { HistoryEntry, RegisterOp } from "../checkers/history.ts";
import { checkRegisters } from "../checkers/linearizability.ts";
import type { CampaignPlan } from "../plan.ts";
import type { LockWitness } from "../rules/lock-witness.ts";
import { KvCalls, MIN_KV_KEYS } from "./kv-calls.ts";
import { type Load, type LoadFactory, NEVER_MS, type Question } from "./load.ts";

export interface RegisterPlan {
  readonly lanes: number;
  /** How many calls all clients together make. */
  readonly calls: number;
  readonly keys: number;
  /** The longest pause between a lane's calls. */
  readonly thinkMs: number;
  /** The share of calls that are reads. */
  readonly reads: number;
  /** The minimum size of a value. */
  readonly valueBytes: number;
  /** The share of calls that go to the kv machine. */
  readonly kv: number;
  readonly kvKeys: number;
  readonly timeoutMs: number;
  /** Whether a client may know a newer machine version than the cluster runs. */
  readonly mayBeTooNew: boolean;
  /** Whether some reads have `local` consistency. */
  readonly readsLocally: boolean;
}

interface OpenOp {
  readonly key: string;
  readonly client: number;
  readonly call: number;
  readonly op: RegisterOp;
}

/** With more concurrent calls on one key, the linearizability checker has too many orders to try. */
const MAX_CALLS_PER_KEY = 12;
const LARGE_VALUE_KEYS = 8;
const FINISH_MS_PER_CALL = 50;

export function generateRegisterPlan(random: Random, plan: CampaignPlan): RegisterPlan {
  const { work, lanes, valueBytes } = plan;
  const minKeys = (plan.clients * lanes) / MAX_CALLS_PER_KEY;
  const share =
    work === undefined ? random.pick([1, 0.8, 0.5]) : { calls: 1, locks: 0.2, jobs: 0.2, quota: 0, load: 0 }[work];
  return {
    lanes,
    calls: Math.ceil(plan.calls * share),
    keys: Math.max(random.integer(1, 6), Math.ceil(minKeys), valueBytes > 0 ? LARGE_VALUE_KEYS : 0),
    valueBytes,
    thinkMs: random.pick([0, 0, 2, 10, 30]),
    reads: random.pick([0.2, 0.5]),
    kv: random.pick([0, 0, 0.1, 0.3]),
    kvKeys: Math.max(MIN_KV_KEYS, Math.floor(minKeys)),
    timeoutMs: random.pick([1000, 5000, 30_000, NEVER_MS]),
    mayBeTooNew: plan.newestBuild > 1,
    readsLocally: work !== "calls" && random.chance(0.05),
  };
}

export const registerLoad: LoadFactory = ({ plan, random, now, violated, witness }) =>
  new Registers(generateRegisterPlan(random, plan), now, violated, witness);

/** The calls and replies of all clients, across their restarts. */
export class Registers implements Load {
  readonly options: RegisterPlan;
  readonly histories: Map<string, HistoryEntry<RegisterOp>[]> = new Map();
  readonly #now: () => number;
  readonly #violated: (rule: number, text: string) => void;
  readonly #witness: LockWitness;
  readonly #open: Map<number, OpenOp> = new Map();
  /** For each tally, the additions that were acknowledged and those whose outcome is unknown. */
  readonly tallies: Map<string, { sure: number; perhaps: number }> = new Map();
  /** Commands whose reply a client has seen. */
  readonly #acknowledged: number[] = [];
  readonly #kv: KvCalls;
  #left: number;
  #op = 0;
  answered = 0;

  constructor(
    options: RegisterPlan,
    now: () => number,
    violated: (rule: number, text: string) => void,
    witness: LockWitness,
  ) {
    this.options = options;
    this.#witness = witness;
    this.#left = options.calls;
    this.#now = now;
    this.#violated = violated;
    this.#kv = new KvCalls(
      KvCalls.keys(options.kvKeys),
      {
        begin: (client, key, op) => this.#begin(client, key, op),
        close: (number, op) => this.#close(number, op),
        failed: (number, error) => this.#failed(number, error),
        drop: (number) => void this.#open.delete(number),
      },
      violated,
    );
  }

  /** Calls not yet made. */
  get left(): number {
    return this.#left;
  }

  get extraMs(): number {
    return FINISH_MS_PER_CALL * this.options.calls;
  }

  get questions(): Question[] {
    const keys = Array.from({ length: this.options.keys }, (_, index) => `k${index + 1}`);
    const registers = keys.flatMap((key): Question[] => [
      ["tester", "get", key],
      ["tester", "total", key],
    ]);
    const stored = KvCalls.keys(this.options.kvKeys).map((key): Question => ["kv", "get", key]);
    return [...registers, ...stored, ["tester", "repeated", null]];
  }

  begin({ number, core, random, sleep }: ClientProcess): Promise<void>[] {
    return Array.from({ length: this.options.lanes }, (_, lane) =>
      this.#lane(number, core, random.fork(`lane ${lane}`), sleep),
    );
  }

  /** Checks that acknowledged commands executed exactly once, and that the histories are linearizable. */
  judge(ask: AskState): void {
    const repeated = ask("tester", "repeated", null) as number[];
    if (repeated.length > 0) this.#violated(9, `commands ${repeated.join(", ")} were executed more than once`);
    const missing = ask("tester", "missing", this.#acknowledged) as number[];
    if (missing.length > 0) this.#violated(7, `commands ${missing.join(", ")} were answered and are lost`);
    for (const [name, { sure, perhaps }] of this.tallies) {
      const total = ask("tester", "total", name) as number;
      if (total < sure) this.#violated(7, `tally ${name} is ${total}, and ${sure} adds were confirmed`);
      if (total > sure + perhaps)
        this.#violated(9, `tally ${name} is ${total}, and only ${sure + perhaps} adds were asked`);
    }
    const { verdict, key } = checkRegisters(this.histories);
    if (verdict === "violated") this.#violated(8, `the history of register ${key} is not linearizable`);
    if (verdict === "unknown")
      this.#violated(
        8,
        `not proved: the history of register ${key} has more orders than were tried, and none of these fits`,
      );
  }

  /** Makes calls one after another until none is left. */
  async #lane(client: number, core: ClientCore, random: Random, sleep: (ms: number) => Promise<void>): Promise<void> {
    while (this.#left > 0) {
      this.#left--;
      await this.#call(client, core, random);
      if (this.options.thinkMs > 0) await sleep(random.between(0, this.options.thinkMs));
    }
  }

  /** A dead client's pending calls may execute at any time, or never. */
  died(client: number): void {
    for (const [op, open] of [...this.#open]) if (open.client === client) this.#close(op, undefined);
    for (const [op, add] of [...this.#adds]) {
      if (add.client !== client) continue;
      this.#adds.delete(op);
      this.#tally(add.name).perhaps++;
    }
  }

  readonly #adds: Map<number, { readonly client: number; readonly name: string }> = new Map();

  async #call(client: number, core: ClientCore, random: Random): Promise<void> {
    const { session } = core;
    if (session !== undefined) this.#witness.relies(client, session.id);
    const { kv, timeoutMs } = this.options;
    if (kv > 0 && random.chance(kv)) return this.#kv.call(client, core, random, timeoutMs);
    const key = `k${random.integer(1, this.options.keys)}`;
    const read = random.chance(this.options.reads);
    if (read && random.chance(0.1)) return this.#readTotal(core, key);
    if (read) return this.#read(client, core, key);
    switch (random.integer(0, 3)) {
      case 0:
        return this.#add(client, core, key);
      case 1:
        return this.#compareAndSet(client, core, key);
      default:
        return this.#put(client, core, key);
    }
  }

  async #read(client: number, core: ClientCore, key: string): Promise<void> {
    const { timeoutMs } = this.options;
    const op = this.#begin(client, key, { type: "get", value: null });
    try {
      const value = (await core.ask("tester", "get", key, { timeoutMs })) as string | null;
      this.#close(op, { type: "get", value });
    } catch (error) {
      this.#failed(op, error);
    }
  }

  async #readTotal(core: ClientCore, key: string): Promise<void> {
    const { sure } = this.#tally(key);
    if (this.options.readsLocally && this.#op % 2 === 0) return this.#readLocally(core, key);
    try {
      const total = (await core.ask("tester", "total", key, { timeoutMs: this.options.timeoutMs })) as number;
      this.answered++;
      if (total < sure)
        this.#violated(8, `tally ${key} reads ${total}, and ${sure} had been confirmed before it was asked`);
    } catch (error) {
      this.#expected(error);
    }
  }

  /** A local read may be stale, but must never include an addition that was not requested. */
  async #readLocally(core: ClientCore, key: string): Promise<void> {
    try {
      const options = { timeoutMs: this.options.timeoutMs, consistency: "local" } as const;
      const total = (await core.ask("tester", "total", key, options)) as number;
      this.answered++;
      const { sure, perhaps } = this.#tally(key);
      const underWay = [...this.#adds.values()].filter(({ name }) => name === key).length;
      if (total > sure + perhaps + underWay)
        this.#violated(
          9,
          `tally ${key} reads ${total} somewhere, and only ${sure + perhaps + underWay} adds were asked`,
        );
    } catch (error) {
      this.#expected(error);
    }
  }

  async #put(client: number, core: ClientCore, key: string): Promise<void> {
    const op = this.#begin(client, key, { type: "put", value: this.#value(this.#op + 1) });
    const value = this.#value(op);
    await this.#execute(op, core, "put", { op, key, value }, (reply) => ({
      type: "put",
      value,
      found: reply.found ?? null,
    }));
  }

  async #compareAndSet(client: number, core: ClientCore, key: string): Promise<void> {
    const history = this.histories.get(key);
    const last = history?.[history.length - 1]?.op;
    const from = last?.type === "get" || last?.type === "put" ? last.value : null;
    const to = this.#value(this.#op + 1);
    const op = this.#begin(client, key, { type: "cas", from, to, done: true });
    await this.#execute(op, core, "cas", { op, key, from, to }, (reply) => ({
      type: "cas",
      from,
      to,
      done: reply.done === true,
      found: reply.found ?? null,
    }));
  }

  /** No two commands write the same value. */
  #value(op: number): string {
    return `v${op}`.padEnd(this.options.valueBytes, ".");
  }

  async #add(client: number, core: ClientCore, name: string): Promise<void> {
    const op = ++this.#op;
    const tally = this.#tally(name);
    const { sure } = tally;
    this.#adds.set(op, { client, name });
    try {
      const reply = (await core.execute("tester", "add", { op, name, by: 1 }, this.#callOptions())) as Reply;
      if (!this.#adds.delete(op)) return;
      this.answered++;
      tally.sure++;
      this.#once(op, reply);
      if ((reply.total ?? 0) <= sure)
        this.#violated(7, `tally ${name} is ${reply.total} after an add, and ${sure} had been confirmed before`);
    } catch (error) {
      if (this.#adds.delete(op) && this.#expected(error)) tally.perhaps++;
    }
  }

  async #execute(
    op: number,
    core: ClientCore,
    command: string,
    input: unknown,
    done: (reply: Reply) => RegisterOp,
  ): Promise<void> {
    try {
      const reply = (await core.execute("tester", command, input, this.#callOptions())) as Reply;
      this.#once(op, reply);
      this.#close(op, done(reply));
    } catch (error) {
      this.#failed(op, error);
    }
  }

  #callOptions(): { timeoutMs: number } {
    return { timeoutMs: this.options.timeoutMs };
  }

  #once(op: number, { times }: Reply): void {
    this.#acknowledged.push(op);
    if (times !== 1) this.#violated(9, `command ${op} was executed ${times} times`);
  }

  #begin(client: number, key: string, op: RegisterOp): number {
    const number = ++this.#op;
    this.#open.set(number, { key, client, call: this.#now(), op });
    return number;
  }

  /** `undefined`: the outcome is unknown. */
  #close(number: number, op: RegisterOp | undefined): void {
    const open = this.#open.get(number);
    if (open === undefined) return;
    this.#open.delete(number);
    const { client, call, key } = open;
    if (op !== undefined) this.answered++;
    let history = this.histories.get(key);
    if (history === undefined) this.histories.set(key, (history = []));
    history.push({ client, call, end: op === undefined ? undefined : this.#now(), op: op ?? open.op });
  }

  #failed(number: number, error: unknown): void {
    if (this.#expected(error)) this.#close(number, undefined);
    else this.#open.delete(number);
  }

  /** Returns whether the call's outcome is unknown. An error that faults cannot cause is a violation. */
  #expected(error: unknown): boolean {
    if (!(error instanceof ViewstampError)) {
      this.#violated(9, `a client was given ${String(error)}`);
      return true;
    }
    switch (error.code) {
      case "WrongMachine":
        // A client that is newer than its cluster.
        if (!this.options.mayBeTooNew) this.#violated(9, `a client was given ${error.code}: ${error.message}`);

        return false;
      case "Timeout":
      case "SessionExpired":
      case "NoQuorum":
      case "Busy":
      case "Overloaded":
      case "QuotaExceeded":
      case "Closed":
        return error.outcomeUnknown;
      default:
        this.#violated(9, `a client was given ${error.code}: ${error.message}`);
        return true;
    }
  }

  #tally(name: string): { sure: number; perhaps: number } {
    let tally = this.tallies.get(name);
    if (tally === undefined) this.tallies.set(name, (tally = { sure: 0, perhaps: 0 }));
    return tally;
  }
}

interface Reply {
  readonly times: number;
  readonly done?: boolean;
  readonly found?: string | null;
  readonly total: number;
}
