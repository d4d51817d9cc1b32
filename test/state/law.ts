// A machine's state is its snapshot (docs/internals/contributing.md#the-state-law). A replica executes a log beside a
// twin, which is again and again restored from the replica's snapshot.

import { tryDecodeCall } from "../../src/kernel/machine/contracts/interceptor.ts";
import { decodeReply } from "../../src/kernel/protocol/calls.ts";
import { JobMemory } from "../../src/services/jobs/admission/job-memory.ts";
import { Random } from "../../src/testing/simulator/world/random.ts";
import type { Loose } from "../services/jobs/support.ts";
import { contentOf } from "./indexes.ts";
import type { Inputs } from "./inputs.ts";
import { checkPrepaid } from "./prepaid-jobs.ts";
import { type Fault, releasedFaultIn } from "./released-faults.ts";
import { describe, drained, type Entry, Replica, SYSTEM, same, shown } from "./replica.ts";
import { callKey } from "./schemas.ts";
import { checkJobs, checkStarts, checkWaking } from "./stranded-jobs.ts";

export interface Options {
  inputs?: Inputs;
  /** Exempts no released fault. */
  isStrict?: boolean;
  /** Prints each entry. */
  isTraced?: boolean;
  /** Restores after every entry, which finds the first that breaks an index. */
  isEager?: boolean;
}

/** These queries read the history, which a restored replica says that it lacks. */
const LOCAL_QUERIES = ["changes", "scan"];

export class Law {
  readonly replica: Replica;
  /** The chance of a restore after an entry. */
  readonly #restoreChance: number;
  last: Entry | undefined;
  /** The released fault that the run has met. */
  fault: Fault | undefined;
  #twin: Replica;
  /** A snapshot that was begun at the last restore and is read at the next, and the bytes that it must have. */
  #slow: [Iterator<Uint8Array>, Uint8Array[]] | undefined;
  readonly #random: Random;
  readonly #options: Options;

  constructor(build: Loose, seed: number, options: Options) {
    this.replica = new Replica(build);
    this.#twin = new Replica(build);
    this.#random = new Random(seed).fork("law");
    this.#options = options;
    this.#restoreChance = this.#random.pick([0.005, 0.02, 0.1]);
  }

  readonly execute = (entry: Entry) => {
    const { replica } = this;
    const { isTraced, isStrict, isEager } = this.#options;
    const call = entry.body && tryDecodeCall(entry.body);
    this.last = entry;
    if (isTraced) console.log(describe(entry));
    if (this.isExempt) return this.#executeAlone(entry);
    if (entry.kind === "restart") this.checkRestore();
    if (call && this.#random.chance(0.2))
      same(admissionOf(replica, entry), admissionOf(this.#twin, entry), () => "the admission on a restored replica");
    const thrownByHints = [...replica.thrown];
    const outcome = replica.execute(entry);
    const reply: Loose = call && decodeReply(outcome.reply);
    // The primary asks for hints before any schema is checked, and ignores a hint that throws.
    if (reply?.type === "ok" && call.name !== "gateway") replica.thrown.push(...thrownByHints);
    if (isTraced && call) console.log(`  ${shown(outcome.reply)}`);

    if (!isStrict) this.fault = releasedFaultIn(replica, entry, call?.name ?? entry.kind) ?? this.fault;
    if (this.isExempt) return outcome;
    checkNothingThrown(replica);
    if (call) this.#checkReply(entry, call, reply);
    const restored = this.#twin.execute(entry);
    const own = this.#isTickWaiting && { deadline: undefined };
    if (!isLocal(entry, call))
      same({ ...outcome, ...own }, { ...restored, ...own }, () => "the outcome on a restored replica");
    this.#compare("the account", ({ machine: { memory } }) => [memory.counted(), new JobMemory(memory).figures()]);
    checkWaking(replica, entry);
    checkStarts(replica, entry);
    checkPrepaid(replica, entry);
    checkTokens(replica, entry);

    // Full tables hide a restore that depends on a row of another table, so the first entries get more restores.
    const isChosen = this.#random.chance(entry.seqno < 12 ? 0.3 : this.#restoreChance);
    if (isChosen || isEager || entry.kind === "upgrade") this.checkRestore();
    return outcome;
  };

  /** Only a process that has tried a tick knows that it waits for a queue. A restored one asks for the tick again. */
  get #isTickWaiting(): boolean {
    return this.replica.router.users.some(({ ticks }) => ticks.hasMetFullQueue);
  }

  get isExempt(): boolean {
    return this.fault !== undefined && this.replica.router.find(this.fault.machine).version <= this.fault.lastVersion;
  }

  /** Lets the corruption of a released fault spread. The law holds again from the migration that ends the fault. */
  #executeAlone(entry: Entry) {
    const outcome = this.replica.execute(entry);
    if (entry.kind === "upgrade") checkNothingThrown(this.replica);
    if (!this.isExempt) this.#restoreTwin(this.replica.snapshot());
    return outcome;
  }

  checkRestore(): void {
    const chunks = this.replica.snapshot();
    same(chunks, this.#twin.snapshot(), () => "the snapshot of a restored replica");
    if (this.#slow) same(drained(this.#slow[0]), this.#slow[1], () => "a snapshot that was read late");
    this.#slow = this.#random.chance(0.3) ? [this.replica.machine.snapshot(), chunks] : undefined;
    this.#restoreTwin(chunks);
  }

  #restoreTwin(chunks: Uint8Array[]): void {
    this.#twin.restore(chunks);
    this.#compare("the state, with its indexes,", contentOf);
    const own = this.#isTickWaiting && { problem: undefined };
    this.#compare("the report", (one) => ({ ...reportOf(one, this.last!), ...own }));
    // A released fault may have deleted rows, which no migration brings back.
    if (this.fault === undefined) checkJobs(this.#twin);
  }

  #compare(what: string, read: (replica: Replica) => unknown): void {
    same(read(this.replica), read(this.#twin), () => `${what} of a restored replica`);
    checkNothingThrown(this.replica);
    checkNothingThrown(this.#twin);
  }

  #checkReply({ kind }: Entry, { machine, name, input }: Loose, reply: Loose): void {
    const { build, router } = this.replica;
    const { version, chain } = router.find(machine);
    if (reply.code === "MachineFailed") throw new Error(reply.text);
    const { client } = chain.at(-1);
    if (reply.type === "ok") {
      this.#options.inputs?.succeeded(callKey(machine, version, kind, name), input);
      // Clients do not work with the oldest versions of the jobs.
      if (client?.lowestVersion(name, input).version > Math.max(version, client?.lowestVersion("", undefined).version))
        throw new Error(`version ${version} has this call, but a client would send it in a later one`);
    } else if (reply.type === "refused") {
      const errorOf = machine === SYSTEM ? build.commitErrorOf : client?.errorOf;
      const text = errorOf?.(new build.MachineError(reply.code, reply.data))?.message;
      if (/undefined|NaN/.test(text ?? "")) throw new Error(`the refusal lacks a detail: ${text}`);
    }
  }
}

function isLocal({ kind }: Entry, call: Loose): boolean {
  if (kind !== "query") return false;
  const inner = innerCallOf(call);
  return inner?.machine === "kv" && LOCAL_QUERIES.includes(inner.name);
}

function innerCallOf(call: Loose): Loose {
  return call.name === "gateway" ? call.input.body && tryDecodeCall(call.input.body) : call;
}

/** The grants that an entry makes on one lock have increasing tokens, and a cached one's range is its own. */
function checkTokens({ router }: Replica, { seqno }: Entry): void {
  if (!(router.find(SYSTEM)?.version >= 5)) return;
  for (const [name, { stolen, holders }] of router.find("locks").state.from("")) {
    const grants = [...stolen, ...holders].filter(({ token }) => token >> 24n === BigInt(seqno));
    if (grants.some(({ token, keep }, index) => grants[index + 1]?.token < token + BigInt(keep || 1)))
      throw new Error(`a token of the lock ${name} repeats`);
  }
}

function checkNothingThrown({ thrown: [cause] }: Replica): void {
  if (cause !== undefined) throw new Error(`a machine threw: ${cause.message}`, { cause });
}

/** What a primary asks before it appends a call. */
function admissionOf(replica: Replica, { kind, body, session }: Entry) {
  const { machine } = replica;
  const access = machine.access(kind, body);
  // Each process learns by itself which queues the commands of a user's machine add to.
  const call = tryDecodeCall(body);
  const inner = call.name === "call" ? call.input?.body && tryDecodeCall(call.input.body) : innerCallOf(call);
  if (inner?.machine === "outbox") return undefined;
  if (kind === "query") return access;
  return {
    access,
    refusal: machine.refusal(body),
    canWait: machine.canWait(body),
    freeInSession: machine.memory.freeInSession(body, session),
    expectedBytes: machine.memory.expectedBytes(body),
    claim: new JobMemory(machine.memory).claimOf(body, session),
  };
}

/** What a node reads between entries. Measured sizes and the locks' timings belong to one process. */
function reportOf({ machine }: Replica, { now, calendarOffset, session, seqno }: Entry) {
  if (seqno % 4 === 0) drained(machine.memory.measure());
  machine.changedNames("kv", seqno - 20);
  const { gauges, problem } = machine.report(now, calendarOffset);
  return {
    notices: machine.outstanding(session),
    gauges: gauges.filter(({ name }) => !/state_bytes|(wait|hold)_ms/.test(name)),
    queues: machine.memory.uses().filter(({ queue }) => queue !== undefined),
    backlog: new JobMemory(machine.memory).backlogOf("q"),
    problem,
  };
}
