// A machine's state is its snapshot (docs/internals/state-law.md). A replica executes a log beside a twin, which is
// again and again restored from the replica's snapshot.
import { tryDecodeCall } from "../../src/machine/interceptor.ts";
import { decodeReply } from "../../src/protocol/calls.ts";
import { Random } from "../../src/simulator/world/random.ts";
import type { Loose } from "../jobs/support.ts";
import { contentOf } from "./indexes.ts";
import type { Inputs } from "./inputs.ts";
import { releasedFaultIn } from "./released-faults.ts";
import { describe, drained, type Entry, JOBS, Replica, SYSTEM, same, shown } from "./replica.ts";
import { versionsOf } from "./runs.ts";
import { callKey } from "./schemas.ts";

export interface Options {
  inputs?: Inputs;
  /** Exempts no released fault. */
  isStrict?: boolean;
  /** Prints each entry. */
  isTraced?: boolean;
  /** Restores after every entry, which finds the first that breaks an index. */
  isEager?: boolean;
}

/** Ends a run, since the law does not hold from there on. The message is the fault's name. */
export class ReleasedFault extends Error {}

/** These queries read the history, which a restored replica says that it lacks. */
const LOCAL_QUERIES = ["changes", "scan"];

export class Law {
  readonly replica: Replica;
  /** The chance of a restore after an entry. */
  readonly #restoreChance: number;
  last: Entry | undefined;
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
    if (entry.kind === "restart") this.checkRestore();
    if (call && this.#random.chance(0.2))
      same(admissionOf(replica, entry), admissionOf(this.#twin, entry), () => "the admission on a restored replica");
    const thrownByHints = [...replica.thrown];
    const outcome = replica.execute(entry);
    const reply: Loose = call && decodeReply(outcome.reply);
    // The primary asks for hints before any schema is checked, and ignores a hint that throws.
    if (reply?.type === "ok" && call.name !== "gateway") replica.thrown.push(...thrownByHints);
    if (isTraced && call) console.log(`  ${shown(outcome.reply)}`);

    const fault = isStrict ? undefined : releasedFaultIn(replica, call?.name ?? entry.kind);
    if (fault !== undefined) this.#endAt(fault, entry);
    checkNothingThrown(replica);
    if (call) this.#checkReply(entry, call, reply);
    const restored = this.#twin.execute(entry);
    if (!isLocal(entry, call)) same(outcome, restored, () => "the outcome on a restored replica");
    this.#compare("the account", ({ machine }) => machine.memory.counted());
    checkWaking(replica, entry);

    // Full tables hide a restore that depends on a row of another table, so the first entries get more restores.
    const isChosen = this.#random.chance(entry.seqno < 12 ? 0.3 : this.#restoreChance);
    if (isChosen || isEager || entry.kind === "upgrade") this.checkRestore();
    return outcome;
  };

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
    this.#compare("the report", (one) => reportOf(one, this.last!));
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
      if (client?.lowestVersion(name, input).version > version)
        throw new Error(`version ${version} has this call, but a client would send it in a later one`);
    } else if (reply.type === "refused") {
      const errorOf = machine === SYSTEM ? build.commitErrorOf : client?.errorOf;
      const text = errorOf?.(new build.MachineError(reply.code, reply.data))?.message;
      if (/undefined|NaN/.test(text ?? "")) throw new Error(`the refusal lacks a detail: ${text}`);
    }
  }

  /** The migration to a version without the fault must mend the indexes. */
  #endAt({ name, machine, lastVersion }: Loose, entry: Entry): never {
    const newest = versionsOf(this.replica.build);
    if (newest[machine] > lastVersion) {
      const versions = Object.entries(newest).map(([name, version]) => ({ name, version }));
      this.replica.execute((this.last = { ...entry, kind: "upgrade", body: undefined, versions }));
      this.#restoreTwin(this.replica.snapshot());
    }
    throw new ReleasedFault(name);
  }
}

function isLocal({ kind }: Entry, call: Loose): boolean {
  if (kind !== "query") return false;
  const inner = call.machine === SYSTEM ? tryDecodeCall(call.input.body) : call;
  return inner?.machine === "kv" && LOCAL_QUERIES.includes(inner.name);
}

function checkNothingThrown({ thrown: [cause] }: Replica): void {
  if (cause !== undefined) throw new Error(`a machine threw: ${cause.message}`, { cause });
}

/** What a primary asks before it appends a call. */
function admissionOf(replica: Replica, { kind, body, session }: Entry) {
  const { machine } = replica;
  const access = machine.access(kind, body);
  if (kind === "query") return access;
  return {
    access,
    refusal: machine.refusal(body),
    canWait: machine.canWait(body),
    sessionRoom: machine.sessionRoom(body, session),
    expectedBytes: machine.memory.expectedBytes(body),
    claim: machine.memory.claimOf(body, session),
  };
}

/** What a node reads between entries. Measured sizes and the locks' timings belong to one process. */
function reportOf({ machine }: Replica, { now, calendarOffset, session, seqno }: Entry) {
  if (seqno % 4 === 0) drained(machine.memory.measure());
  machine.changedNames("kv", seqno - 20);
  return {
    notices: machine.outstanding(session),
    gauges: machine.gauges(now, calendarOffset).filter(({ name }) => !/state_bytes|(wait|hold)_ms/.test(name)),
    queues: machine.memory.uses().filter(({ queue }) => queue !== undefined),
    backlog: machine.memory.backlogOf("q"),
    problem: machine.problem(),
  };
}

/** While an idle worker could take a job, a worker of its queue is woken or a tick is due. */
function checkWaking({ router, build, machine }: Replica, { now, calendarOffset = 0 }: Entry): void {
  if (machine.nextDeadline(calendarOffset) <= now) return;
  const { state } = router.find(JOBS);
  for (const [name, queue] of state.queues) {
    const { idle, woken } = queue.workers;
    if (idle.size === 0 || woken.size > 0 || build.roomOf(queue, now + calendarOffset) <= 0) continue;
    // A full state limits the running jobs of all queues together. When one ends, only its own queue is woken.
    if (state.shortage?.freeBytes <= state.shortage?.reserveBytes / 4 && queue.ready.held > 0) continue;
    if ([...idle].some(([, worker]) => build.nextJob(state, queue, worker)))
      throw new Error(`no worker is woken for the jobs of queue ${shown(name)}`);
  }
}
