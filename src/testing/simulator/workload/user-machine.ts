/**
 * Compares a user's machines on all replicas with two reference copies. One copy executes the whole log. The other is
 * repeatedly restored from snapshots. All must give the same replies, and end with the same state.
 * @module
 */
import type { AnyMachine } from "../../../kernel/machine/definitions/definition.ts";
import type { MachineFault } from "../../../kernel/machine/definitions/parts.ts";
import { decodeNotice, decodeReply } from "../../../kernel/protocol/calls.ts";
import { decodeValue } from "../../../kernel/protocol/codec/values.ts";
import type { Applied, MachineVersion, ReplicatedMachine } from "../../../kernel/protocol/machine.ts";
import { isOlder, versionOf, versionsText } from "../../../kernel/protocol/machine-versions.ts";
import type { NodeId } from "../../../kernel/protocol/view.ts";
import { differenceOf, shown } from "./difference.ts";
import { Instance } from "./instance.ts";
import { watched } from "./traps.ts";

/** Reports a violation. `cause` is the user's own error, if there is one. */
export type ReportViolation = (rule: number, text: string, cause?: unknown) => void;

export interface StepResult extends Applied {
  /** The encoded jobs that the step has added. */
  readonly jobs?: readonly Uint8Array[];
}

/** One step of the log, which can be executed on any copy of the machines. */
export interface LogStep {
  /** Identifies the step, and is the same on every replica. */
  readonly key: string;
  readonly at: string;
  readonly what: () => string;
  readonly take: (machine: ReplicatedMachine) => StepResult;
}

/** A snapshot of which only the first chunk was read, and a complete one from the same moment. */
interface BegunSnapshot {
  readonly first: IteratorResult<Uint8Array, undefined>;
  readonly chunks: Iterator<Uint8Array>;
  readonly atOnce: readonly Uint8Array[];
}

/**
 * The budget for encoding states in checks: an initial amount, and more for each step. Large states are thus checked
 * less often.
 */
const BYTES_AT_FIRST = 2 << 20;
const BYTES_PER_STEP = 4096;

/** A snapshot that was begun is read to its end after this many steps. */
const STEPS_PER_SNAPSHOT = 8;

const REPLAY = "a replay of the whole log";
const RESTORED = "a machine restored from a snapshot";
const OVERTAKEN = "a machine restored from a snapshot that was taken while commands were executing";
const AT_ONCE = "one restored from a snapshot taken in a single step";

/** Advice that is appended to a failure. */
const HINTS = {
  replica: "a machine may depend only on its state, its input and ctx; keep nothing outside them",
  external: "keep all data in the state (no module variables); for time and randomness, use ctx.now and ctx.random()",
  restored:
    "snapshot and restore must preserve everything that commands and queries depend on, including order; for time and randomness, use ctx.now and ctx.random()",
  overtaken:
    "snapshot must yield the state as it was when snapshot was called; copy data that can change, or use VersionedMap",
} as const;

export class UserMachines {
  /** Oldest first. */
  readonly #builds: readonly (readonly AnyMachine[])[];
  readonly #report: ReportViolation;
  readonly #results: Map<string, StepResult> = new Map();
  readonly #replicas: Map<NodeId, Instance> = new Map();
  /** The first state that `init` returned for each machine. */
  readonly #first: Map<string, object> = new Map();
  /** The result of each query on an empty state. */
  readonly #emptyStateResults: Map<string, Uint8Array> = new Map();
  /** The build of the reference copies. In a deploy it is the old one until the switch. */
  #reference: readonly AnyMachine[];
  #replay: Instance;
  #restored: Instance;
  /** Whether the versions that the log starts with are known. */
  #hasBegun = false;
  /** How many node processes have started. */
  starts = 0;
  #steps = 0;
  #begun: BegunSnapshot | undefined;
  #last: LogStep | undefined;
  #encodedBytes = 0;

  constructor(builds: readonly (readonly AnyMachine[])[], report: ReportViolation, deploys: boolean = false) {
    this.#builds = builds;
    this.#reference = builds.at(deploys ? 0 : -1) ?? [];
    this.#report = report;
    this.#replay = this.#instance();
    this.#restored = this.#instance();
  }

  /** The machines for a new process of this node. `build` counts from 1. */
  instanceFor(node: NodeId, build: number): Instance {
    this.starts++;
    const instance = this.#instance(this.#builds[build - 1], true);
    this.#replicas.set(node, instance);
    return instance;
  }

  /** The states by machine, as they are after the whole log. */
  get states(): ReadonlyMap<string, object> {
    return this.#replay.states;
  }

  /** Runs machine code with the traps active. `what` describes the code for a failure. */
  run<Result>(what: () => string, code: () => Result): Result {
    return watched((did, why) => this.#report(10, `${what()} calls ${did}, and ${why}`), code);
  }

  /**
   * Starts the reference copies in the versions that a replica's log starts with. Until the first step this may be
   * repeated with other versions, because the bootstrapping node can lose power before its cluster is durable.
   */
  begins(versions: ReplicatedMachine["versions"]): void {
    if (this.#steps > 0) return;
    this.#hasBegun = true;
    this.run(beginning, () => this.#replay.machine.begin(versions));
    this.run(beginning, () => this.#restored.machine.begin(versions));
  }

  /** Whether every replica has executed the switch to the newest versions. */
  get isUpgraded(): boolean {
    if (this.#builds.length === 1) return true;
    const all = [this.#replay, ...this.#replicas.values()];
    return this.#hasBegun && all.every(({ machine }) => !isOlder(machine.versions, this.#newest));
  }

  /** A replica has executed a step. The first replica to do so makes the reference copies execute it too. */
  took(node: NodeId, step: LogStep, result: StepResult): void {
    if (this.#replicas.get(node)?.standsIn === true) return;
    const before = this.#results.get(step.key);
    if (before !== undefined) return this.#compareResults(step, node, result, before);
    this.#steps++;
    if (this.#steps % 3 !== 0 && this.mayEncode) this.#restore();
    if (this.#steps % STEPS_PER_SNAPSHOT === 0) this.#snapshotAcrossSteps();
    this.#last = step;
    const expected = this.run(step.what, () => step.take(this.#replay.machine));
    this.#results.set(step.key, expected);
    this.#compareResults(step, node, result, expected);
    this.#compareResults(
      step,
      RESTORED,
      this.run(step.what, () => step.take(this.#restored.machine)),
      expected,
    );
  }

  /** A replica has executed an upgrade. After that of a deploy, the reference copies go on from the replica's state. */
  upgraded(node: NodeId, step: LogStep, result: StepResult): void {
    const { machine } = this.#replicas.get(node)!;
    if (this.#reference === this.#newest || !isOlder(this.#reference, machine.versions.filter(this.#isDeployed)))
      return this.took(node, step, result);
    this.#reference = this.#newest;
    this.#begun = undefined;
    this.#results.set(step.key, result);
    const copy = (): Instance | undefined => this.#restoredFrom(() => this.#allOf(machine.snapshot()));
    this.#replay = copy() ?? this.#replay;
    this.#restored = copy() ?? this.#restored;
  }

  readonly #isDeployed = ({ name }: MachineVersion): boolean => versionOf(this.#newest, name) > 0;

  /** Whether the budget for encoding states allows another check. */
  get mayEncode(): boolean {
    return this.#encodedBytes <= BYTES_AT_FIRST + BYTES_PER_STEP * this.#steps;
  }

  /** The encoded values of a snapshot of the instance. */
  encoded(instance: Instance): readonly Uint8Array[] {
    try {
      const encoded = this.run(snapshotting, () => instance.encoded());
      for (const bytes of encoded) this.#encodedBytes += bytes.length;
      return encoded;
    } catch (error) {
      this.#report(0, `taking a snapshot failed: ${String(error)}`, error);
      return [];
    }
  }

  changedByQuery(what: string, node: NodeId): void {
    this.#report(10, `${what} changed the state on node ${node}; a query must not modify the state`);
  }

  tickStalled(due: number, ticks: number): void {
    const what = `after ${ticks} ticks the deadline is still ${due}, which has passed`;
    this.#report(15, `${what}: tick must advance or clear the deadline, or it runs forever`);
  }

  /**
   * Replicas in one process share any data that a machine keeps outside its state, so they may agree despite that bug.
   * But a query of an empty state must always give the same result, which exposes it.
   */
  askEmptyState(
    what: () => string,
    query: Uint8Array,
    versions: ReplicatedMachine["versions"],
    subject: string | undefined,
  ): void {
    const result = this.run(what, () => {
      const { machine } = new Instance(this.#newest, () => {});
      machine.begin(versions);
      return machine.query(query, 0, { subject }, undefined, undefined, 0);
    });
    const key = `${versionsText(versions)} ${query.join()} ${JSON.stringify(subject)}`;
    const before = this.#emptyStateResults.get(key) ?? result;
    this.#emptyStateResults.set(key, before);
    if (isEqual(result, before)) return;
    const differ = `returned ${replyText(result)} for an empty state, but earlier returned ${replyText(before)}`;
    this.#report(10, `${what()} ${differ}: ${HINTS.replica}`);
  }

  /**
   * Comparing snapshots cannot show what a machine's own `snapshot` omits. If no command depends on that data, a query
   * may.
   */
  compareQuery(what: () => string, ask: (machine: ReplicatedMachine) => Uint8Array): void {
    const [expected, result] = [this.#replay, this.#restored].map(({ machine }) => this.run(what, () => ask(machine)));
    if (isEqual(result!, expected!)) return;
    const differ = `returned ${replyText(result!)} on ${RESTORED}, but ${replyText(expected!)} in ${REPLAY}`;
    this.#report(10, `${what()} ${differ}: ${this.#hintFor(RESTORED)}`);
  }

  /** Requires that all replicas have executed the same entries. */
  compareStates(): void {
    const all = [...this.#replicas].map(([node, instance]) => [`node ${node}`, instance] as const);
    for (const [name, instance] of [...all, [RESTORED, this.#restored] as const]) this.#compareState(name, instance);
  }

  #compareState(name: string, instance: Instance, otherName = REPLAY, otherInstance = this.#replay): void {
    if (areEqual(this.encoded(instance), this.encoded(otherInstance))) return;
    const [own, expected] = [instance.values(), otherInstance.values()];
    const after = this.#last === undefined ? "" : `after ${this.#last.what()} at ${this.#last.at}, `;
    const report = (what: string): void => this.#report(10, `${after}${what}: ${this.#hintFor(name)}`);
    for (const [index, { name: machine }] of this.#newest.entries()) {
      // A machine without its own `snapshot` has one value, its state.
      const whole = own[index]?.length === 1 && expected[index]?.length === 1;
      const of = (values: readonly unknown[] | undefined): unknown => (whole ? values?.[0] : values);
      const difference = differenceOf(of(own[index]), of(expected[index]), whole ? "state" : "snapshot");
      if (difference === undefined) continue;
      const { at, one, other } = difference;
      return report(`machine "${machine}" differs at ${at}: ${one} on ${name}, ${other} in ${otherName}`);
    }
    report(`the states on ${name} and in ${otherName} differ in which objects are the same, or in their classes`);
  }

  #compareResults(step: LogStep, source: string, result: StepResult, expected: StepResult): void {
    if (isSame(result, expected)) return;
    const on = source === RESTORED ? RESTORED : `node ${source}`;
    const differ = `returned ${textOf(result)} on ${on}, but ${textOf(expected)} in ${REPLAY}`;
    this.#report(10, `${step.what()} at ${step.at} ${differ}: ${this.#hintFor(source)}`);
  }

  #hintFor(source: string): string {
    if (source === OVERTAKEN) return HINTS.overtaken;
    if (source !== RESTORED) return HINTS.replica;
    return this.#newest.some(({ snapshot }) => snapshot !== undefined) ? HINTS.restored : HINTS.external;
  }

  #restore(): void {
    const fresh = this.#restoredFrom(() => this.#allOf(this.#restored.machine.snapshot()));
    if (fresh === undefined) return;
    this.#restored = fresh;
    this.#compareState(RESTORED, fresh);
  }

  /**
   * A replica reads a snapshot while it executes further entries. The snapshot must still show the state at its start.
   */
  #snapshotAcrossSteps(): void {
    const { machine } = this.#replay;
    const begun = this.#begun;
    this.#begun = undefined;
    if (begun !== undefined) this.#compareSnapshots(begun);
    if (!this.mayEncode) return;
    this.#begun = this.run(snapshotting, () => {
      const chunks = machine.snapshot();
      return { first: chunks.next(), chunks, atOnce: this.#allOf(machine.snapshot()) };
    });
  }

  #compareSnapshots({ first, chunks, atOnce }: BegunSnapshot): void {
    const rest = this.run(snapshotting, () => this.#allOf(chunks));
    const overtaken = first.done === true ? rest : [first.value, ...rest];
    if (areEqual(overtaken, atOnce)) return;
    const [one, other] = [this.#restoredFrom(() => overtaken), this.#restoredFrom(() => atOnce)];
    if (one !== undefined && other !== undefined) this.#compareState(OVERTAKEN, one, AT_ONCE, other);
  }

  #restoredFrom(chunksOf: () => readonly Uint8Array[]): Instance | undefined {
    const fresh = this.#instance();
    try {
      this.run(snapshotting, () => {
        const restoration = fresh.machine.restore();
        for (const chunk of chunksOf()) restoration.chunk(chunk);
        restoration.finish();
      });
      return fresh;
    } catch (error) {
      this.#report(10, `taking and restoring a snapshot failed: ${String(error)}`, error);
      return undefined;
    }
  }

  #allOf(chunks: Iterator<Uint8Array>): readonly Uint8Array[] {
    const all: Uint8Array[] = [];
    for (let next = chunks.next(); next.done !== true; next = chunks.next()) {
      this.#encodedBytes += next.value.length;
      all.push(next.value);
    }
    return all;
  }

  #checkFresh({ states }: Instance): void {
    for (const [name, state] of this.#first) {
      if (states.get(name) === state)
        this.#report(
          10,
          `init of machine "${name}" returned the same object twice; it must create a new state for each replica`,
        );
    }
    if (this.#first.size === 0) for (const [name, state] of states) this.#first.set(name, state);
  }

  get #newest(): readonly AnyMachine[] {
    return this.#builds.at(-1) ?? [];
  }

  /**
   * A replica rebuilds the indexes that an edit has added or changed. A reference copy restores only the snapshots of
   * its own build, so there a rebuild shows that an index's function depends on more than the row.
   */
  #instance(definitions: readonly AnyMachine[] = this.#reference, isReplica: boolean = false): Instance {
    const trace = ({ machine, where, error }: MachineFault): void => {
      if (isReplica && where === "a rebuild") return;
      this.#report(0, `machine "${machine}" threw in ${where}: ${String(error)}`, error);
    };
    const instance = this.run(beginning, () => new Instance(definitions, trace));
    this.#checkFresh(instance);
    return instance;
  }
}

const NOTHING = new Uint8Array();

function beginning(): string {
  return "init";
}

function snapshotting(): string {
  return "snapshot or restore";
}

function isSame(one: StepResult, other: StepResult): boolean {
  if (!areEqual(one.jobs ?? [], other.jobs ?? [])) return false;
  if (!isEqual(one.reply, other.reply) || one.notices.length !== other.notices.length) return false;
  return one.notices.every((notice, index) => {
    const twin = other.notices[index];
    return twin !== undefined && notice.session === twin.session && isEqual(notice.body, twin.body);
  });
}

function textOf({ reply, notices, jobs = [] }: StepResult): string {
  const result = notices.map(({ session, body }) => `${shown(decodeNotice(body).value)} to ${session}`);
  for (const job of jobs) result.push(`the job ${shown(decodeValue(job))}`);
  if (reply.length > 0) result.unshift(replyText(reply));
  return result.length === 0 ? "nothing" : result.join(" and ");
}

function replyText(bytes: Uint8Array): string {
  const reply = decodeReply(bytes);
  if (reply.type === "ok") return shown(reply.value);
  return reply.type === "refused" ? `MachineError ${reply.code} ${shown(reply.data)}` : `${reply.code}: ${reply.text}`;
}

function isEqual(one: Uint8Array, other: Uint8Array): boolean {
  return one.length === other.length && one.every((byte, index) => byte === other[index]);
}

/** Whether these are the same bytes. */
export function areEqual(some: readonly Uint8Array[], others: readonly Uint8Array[]): boolean {
  return some.length === others.length && some.every((bytes, index) => isEqual(bytes, others[index] ?? NOTHING));
}
