/**
 * Wraps a replica's machine. It traps forbidden calls, and compares each result with the other copies' at the same log
 * index.
 * @module
 */
import type { CallAccess } from "../../protocol/access.ts";
import { decodeCall, encodeReply } from "../../protocol/calls.ts";
import type {
  Applied,
  CheckedRestoration,
  EntryContext,
  Gauge,
  Notice,
  ReplicatedMachine,
  Tick,
} from "../../protocol/machine.ts";
import { versionsText } from "../../protocol/machine-versions.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { NodeId } from "../../protocol/view.ts";
import { shown } from "./difference.ts";
import type { Instance } from "./instance.ts";
import { areEqual, type StepResult, type UserMachines } from "./user-machine.ts";

/**
 * A tick may do its due work in parts. A machine whose deadline stays the same for this many ticks is considered stuck.
 */
const MAX_STALLED_TICKS = 300;

type Take = (machine: ReplicatedMachine, context: EntryContext) => Applied;

export class WatchedMachine implements ReplicatedMachine {
  readonly supported: ReplicatedMachine["supported"];
  readonly #node: NodeId;
  readonly #instance: Instance;
  readonly #machine: ReplicatedMachine;
  readonly #all: UserMachines;
  #stalledTicks = 0;

  constructor(node: NodeId, instance: Instance, all: UserMachines) {
    this.#node = node;
    this.#instance = instance;
    this.#machine = instance.machine;
    this.supported = instance.machine.supported;
    this.#all = all;
  }

  get calendarVersions(): ReplicatedMachine["calendarVersions"] {
    return this.#machine.calendarVersions;
  }

  get versions(): ReplicatedMachine["versions"] {
    return this.#machine.versions;
  }

  begin(versions: ReplicatedMachine["versions"]): void {
    this.#all.begins(versions);
    this.#all.run(
      () => "init",
      () => this.#machine.begin(versions),
    );
  }

  dryRunMigration(): ReturnType<ReplicatedMachine["dryRunMigration"]> {
    return this.#machine.dryRunMigration();
  }

  upgrade(to: ReplicatedMachine["versions"]): boolean {
    const what = (): string => `migrate to ${versionsText(to)}`;
    let migrated = false;
    const take = (machine: ReplicatedMachine): Applied => {
      const value = machine.upgrade(to);
      if (machine === this.#machine) migrated = value;
      return { reply: encodeReply({ type: "ok", value }), notices: [] };
    };
    const applied = this.#all.run(what, () => take(this.#machine));
    this.#all.took(this.#node, { key: what(), at: "the switch", what, take }, applied);
    return migrated;
  }

  apply(command: Uint8Array, session: SessionId, context: EntryContext): Applied {
    const what = (): string => nameOf("command", command);
    return this.#step("apply", session, context, what, (machine, own) => machine.apply(command, session, own));
  }

  query(...[query, now, , , , calendarOffset]: Parameters<ReplicatedMachine["query"]>): Uint8Array {
    const ask = (machine: ReplicatedMachine): Uint8Array =>
      machine.query(query, now, undefined, undefined, undefined, calendarOffset);
    const what = (): string => nameOf("query", query);
    const before = this.#all.mayEncode ? this.#all.encoded(this.#instance) : undefined;
    const reply = this.#all.run(what, () => ask(this.#machine));
    if (before !== undefined && !areEqual(before, this.#all.encoded(this.#instance)))
      this.#all.changedByQuery(what(), this.#node);
    this.#all.askEmptyState(what, query, this.versions);
    this.#all.compareQuery(what, ask);
    return reply;
  }

  endSession(session: SessionId, isLost: boolean, context: EntryContext): readonly Notice[] {
    const take: Take = (machine, own) => silent(machine.endSession(session, isLost, own));
    return this.#step("endSession", session, context, () => `sessionEnded of ${session}`, take).notices;
  }

  tick(context: EntryContext, tick: Tick): readonly Notice[] {
    const take: Take = (machine, own) => silent(machine.tick(own, tick));
    const due = this.nextDeadline(context.calendarOffset);
    const { notices } = this.#step("tick", "", context, () => "tick", take);
    const isStalled = due !== undefined && due <= context.now && this.nextDeadline(context.calendarOffset) === due;
    this.#stalledTicks = isStalled ? this.#stalledTicks + 1 : 0;
    if (isStalled && this.#stalledTicks === MAX_STALLED_TICKS) this.#all.tickStalled(due, MAX_STALLED_TICKS);
    return notices;
  }

  access(kind: "command" | "query", body: Uint8Array): CallAccess {
    return this.#machine.access(kind, body);
  }

  refusal(command: Uint8Array): string | undefined {
    return this.#machine.refusal?.(command);
  }

  canWait(command: Uint8Array): boolean {
    return this.#machine.canWait?.(command) === true;
  }

  gauges(now?: number, calendarOffset?: number): readonly Gauge[] {
    return this.#machine.gauges(now, calendarOffset);
  }

  nextDeadline(calendarOffset?: number): number | undefined {
    return this.#all.run(
      () => "deadline",
      () => this.#machine.nextDeadline(calendarOffset),
    );
  }

  outstanding(session: SessionId): readonly Uint8Array[] {
    return this.#all.run(
      () => "notices",
      () => this.#machine.outstanding(session),
    );
  }

  snapshot(): Iterator<Uint8Array> {
    const run = <Result>(code: () => Result): Result => this.#all.run(() => "snapshot", code);
    const chunks = run(() => this.#machine.snapshot());
    return {
      next: () => run(() => chunks.next()),
      return: () => run(() => chunks.return?.() ?? { done: true, value: undefined }),
    };
  }

  restore(): CheckedRestoration {
    const run = <Result>(code: () => Result): Result => this.#all.run(() => "restore", code);
    const restoration = run(() => this.#machine.restore());
    return {
      chunk: (bytes) => run(() => restoration.chunk(bytes)),
      check: () => run(() => restoration.check()),
      finish: () => run(() => restoration.finish()),
    };
  }

  #step(kind: string, session: SessionId, context: EntryContext, what: () => string, takeIn: Take): Applied {
    const { now, viewstamp } = context;
    const take = (machine: ReplicatedMachine): StepResult => {
      const jobs: Uint8Array[] = [];
      return { ...takeIn(machine, { ...context, onEffect: (job) => jobs.push(job) }), jobs };
    };
    const applied = this.#all.run(what, () => take(this.#machine));
    for (const job of applied.jobs ?? []) context.onEffect?.(job);
    const at = `${viewstamp.vid}.${viewstamp.seqno} (ctx.now ${now})`;
    this.#all.took(this.#node, { key: `${viewstamp.seqno} ${kind} ${session}`, at, what, take }, applied);
    return applied;
  }
}

const NOTHING = new Uint8Array();

function silent(notices: readonly Notice[]): Applied {
  return { reply: NOTHING, notices };
}

function nameOf(kind: "command" | "query", bytes: Uint8Array): string {
  try {
    const { machine, name, input } = decodeCall(bytes);
    return `${kind} ${name}(${input === undefined ? "" : shown(input)}) of machine "${machine}"`;
  } catch {
    return `a malformed ${kind}`;
  }
}
