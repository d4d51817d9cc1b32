/**
 * The machines of a cluster as the one machine that the core replicates: calls are routed by name, deadlines, sessions
 * and snapshots are shared.
 * @module
 */
import type { CallAccess, ReadScope } from "../protocol/access.ts";
import { type Call, calleeOf, decodeCall, encodeReply } from "../protocol/calls.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type {
  Applied,
  CheckedRestoration,
  EntryContext,
  Exception,
  Gauge,
  MachineAbility,
  MachineDigester,
  MachineVersion,
  Notice,
  ReplicatedMachine,
} from "../protocol/machine.ts";
import type { Measured } from "../protocol/machine-memory.ts";
import { SYSTEM_MACHINE, versionOf } from "../protocol/machine-versions.ts";
import type { SessionId } from "../protocol/session.ts";
import { compareIds } from "../protocol/view.ts";
import { accessOf, type CallKind } from "./access.ts";
import { isMachine } from "./define.ts";
import type { AnyMachine } from "./definition.ts";
import { digester } from "./digest.ts";
import { Gateway } from "./gateway/gateway.ts";
import type { GatewayState } from "./gateway/state.ts";
import { asynchronousIssue, issueText } from "./input.ts";
import type { MachineHooks, Parts } from "./parts.ts";
import { MachineRunner } from "./runner.ts";
import { abandon, chunksOf, SnapshotRestoration, type StateStream } from "./snapshot.ts";

const NO_CALL = encodeReply({ type: "failed", code: "InvalidInput", text: "the bytes are no call of a machine" });

/**
 * Makes one or several machines ready to be replicated, each with its empty state.
 *
 * @example
 * ```ts
 * const machine = replicated([stock, kv], { trace: (fault) => log.error(fault) });
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions` for no machine, a name twice, or an `init` without a usable state
 */
export function replicated(machines: AnyMachine | readonly AnyMachine[], hooks: MachineHooks = {}): ReplicatedMachine {
  return new Combination(checkMachines(machines), hooks);
}

/**
 * The machines of a cluster as a list, in the order of their names.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function checkMachines(machines: AnyMachine | readonly AnyMachine[]): readonly AnyMachine[] {
  const list: readonly unknown[] = Array.isArray(machines) ? machines : [machines];
  if (list.length === 0) throw new ViewstampError("InvalidOptions", "a cluster needs at least one machine");
  const names = new Set<string>();
  const checked = list.map((machine) => {
    if (!isMachine(machine)) throw new ViewstampError("InvalidOptions", "a machine must be created with defineMachine");
    if (names.has(machine.name))
      throw new ViewstampError(
        "InvalidOptions",
        `there are two machines named "${machine.name}"; names must be unique`,
      );
    names.add(machine.name);
    return machine;
  });
  return checked.sort((a, b) => compareIds(a.name, b.name));
}

/** By name, so that every replica runs them in one order, whatever order it was given them in. */
class Combination implements ReplicatedMachine {
  readonly able: readonly MachineAbility[];
  /** Every machine of the program, also those that the cluster has not added yet. */
  readonly #all: ReadonlyMap<string, MachineRunner>;
  /** The machines that run. The others have no effect on replies or snapshots, as on a node that lacks them. */
  #runners: readonly MachineRunner[];
  readonly #gateway: Gateway = new Gateway(
    {
      apply: (command, session, context) => this.#execute(decoded(command), session, context),
      endSession: (session, isLost, context) => this.#endSession(session, isLost, context),
    },
    () => this.#running(SYSTEM_MACHINE)?.state as GatewayState | undefined,
  );

  constructor(machines: readonly AnyMachine[], hooks: MachineHooks) {
    this.#runners = machines.map((machine) => new MachineRunner(machine, hooks));
    this.able = this.#runners.map(({ name, versions }) => ({ name, versions }));
    this.#all = new Map(this.#runners.map((runner) => [runner.name, runner]));
  }

  get versions(): readonly MachineVersion[] {
    return this.#runners.map(({ name, version }) => ({ name, version }));
  }

  begin(versions: readonly MachineVersion[]): void {
    for (const { name, version } of versions) this.#all.get(name)?.begin(version);
    this.#runOnly(versions);
  }

  upgrade(to: readonly MachineVersion[]): boolean {
    const changing = this.#runners.filter((runner) => to.some((one) => isAnotherVersion(runner, one)));
    const kept = changing.map((runner) => ({ runner, values: runner.kept() }));
    const states = to.map(({ name, version }) =>
      this.#running(name) ? this.#all.get(name)?.migrated(version) : this.#all.get(name)?.initial(version),
    );
    const hasFailed = states.includes(undefined);
    for (const { runner, values } of kept) {
      if (values === undefined) continue;
      if (hasFailed) runner.putBack(values);
      abandon(values);
    }
    if (hasFailed) return false;
    for (const [index, { name, version }] of to.entries()) this.#all.get(name)?.replaceState(version, states[index]!);
    this.#runOnly(to);
    return true;
  }

  *rehearse(): Generator<number, boolean> {
    for (const runner of this.#all.values()) {
      const dryRun = this.#runners.includes(runner) ? runner.rehearsal() : runner.rehearsalOfStart();
      if (!(yield* dryRun)) return false;
    }
    return true;
  }

  apply(command: Uint8Array, session: SessionId, context: EntryContext): Applied {
    const call = decoded(command);
    const own = call && this.#gateway.execute(call, session, context);
    if (own !== undefined) return own;
    const applied = this.#execute(call, session, context);
    const notices = this.#gateway.routed(applied.notices, context);
    return notices === applied.notices ? applied : { ...applied, notices };
  }

  #execute(call: Call | undefined, session: SessionId, context: EntryContext): Applied {
    if (call === undefined) return { reply: NO_CALL, notices: [] };
    const runner = this.#running(call.machine);
    if (runner === undefined) return { reply: unknownMachine(call.machine), notices: [] };
    return runner.execute(call, session, context);
  }

  query(
    query: Uint8Array,
    now: number,
    scope?: ReadScope,
    onThrown?: (thrown: Exception) => void,
    onTimeRead?: () => void,
  ): Uint8Array {
    const outer = decoded(query);
    const forwarded = outer && this.#gateway.queryIn(outer);
    const call = forwarded === undefined ? outer : decoded(forwarded.body);
    if (call === undefined) return NO_CALL;
    const runner = this.#running(call.machine);
    if (runner === undefined) return unknownMachine(call.machine);
    return runner.ask(call, now, forwarded?.readable ?? scope?.(call.machine), onThrown, onTimeRead);
  }

  changedNames(machine: string, after: number): readonly string[] | undefined {
    return this.#running(machine)?.changedNames(after);
  }

  access(kind: CallKind, body: Uint8Array): CallAccess {
    const call = decoded(body);
    if (call === undefined) return { needs: ["admin"], grows: kind === "command" };
    if (call.machine !== SYSTEM_MACHINE) return accessOf(kind, call, this.#versionsFor(call));
    return this.#gateway.access(call, (inner) => {
      const innerCall = decoded(inner);
      return innerCall === undefined || accessOf(kind, innerCall, this.#versionsFor(innerCall)).grows;
    });
  }

  refusal(command: Uint8Array): string | undefined {
    if (this.#isSynchronous(calleeOf(command))) return undefined;
    const outer = decoded(command);
    const inner = outer && this.#gateway.commandBodyIn(outer);
    const call = inner === undefined ? outer : decoded(inner);
    if (call === undefined) return undefined;
    for (const { commands } of this.#versionsFor(call)) {
      const handler = Object.hasOwn(commands, call.name) ? commands[call.name] : undefined;
      const issue = handler && asynchronousIssue(handler.schema, call.input);
      if (issue !== undefined) return issueText(`${call.machine}.${call.name}`, issue);
    }
    return undefined;
  }

  /** Whether no version of the command has a schema that could be asynchronous. A forwarded command is not looked into. */
  #isSynchronous(callee: Pick<Call, "machine" | "name"> | undefined): boolean {
    if (callee === undefined || callee.machine === SYSTEM_MACHINE) return false;
    return this.#all.get(callee.machine)?.maybeAsynchronous.has(callee.name) !== true;
  }

  canWait(command: Uint8Array): boolean {
    const callee = calleeOf(command);
    if (callee === undefined) return false;
    return this.#running(callee.machine)?.canWait(callee.name, () => decoded(command)?.input) === true;
  }

  gauges(): readonly Gauge[] {
    return this.#runners.flatMap((runner) => runner.gauges());
  }

  *measure(): Generator<Measured, undefined, undefined> {
    for (const runner of this.#runners) {
      try {
        yield* runner.measure();
      } catch {
        // Such a state cannot be saved either, and the failed snapshot is reported.
      }
    }
    return undefined;
  }

  endSession(session: SessionId, isLost: boolean, context: EntryContext): readonly Notice[] {
    return this.#gateway.routed(this.#endSession(session, isLost, context), context, (step) => step.nodeGone(session));
  }

  #endSession(session: SessionId, isLost: boolean, context: EntryContext): readonly Notice[] {
    return this.#runners.flatMap((runner) => runner.endSession(session, isLost, context));
  }

  tick(context: EntryContext): readonly Notice[] {
    const notices = this.#runners.flatMap((runner) => runner.tick(context));
    return this.#gateway.routed(notices, context, (step) => step.expire());
  }

  nextDeadline(): number | undefined {
    let next: number | undefined;
    for (const runner of this.#runners) {
      const due = runner.nextDeadline();
      if (due !== undefined && (next === undefined || due < next)) next = due;
    }
    return next;
  }

  outstanding(session: SessionId): readonly Uint8Array[] {
    return [...this.#runners.flatMap((runner) => runner.outstanding(session)), ...this.#gateway.outstanding(session)];
  }

  snapshot(): Iterator<Uint8Array> {
    const streams: StateStream[] = [];
    try {
      for (const runner of this.#runners) {
        const { name, version } = runner;
        streams.push({ name, version, values: runner.snapshot() });
      }
    } catch (error) {
      chunksOf(streams).return?.();
      throw error;
    }
    return chunksOf(streams);
  }

  restore(): CheckedRestoration {
    return new SnapshotRestoration([...this.#all.values()], (versions) => this.#runOnly(versions));
  }

  digester(): MachineDigester {
    return digester(this.able);
  }

  #running(name: string): MachineRunner | undefined {
    for (const runner of this.#runners) if (runner.name === name) return runner;
    return undefined;
  }

  #runOnly(versions: readonly MachineVersion[]): void {
    this.#runners = [...this.#all.values()].filter(({ name }) => versionOf(versions, name) > 0);
  }

  /** The versions that may execute a call that is appended now: an upgrade may be executed before it. */
  #versionsFor({ machine }: Call): readonly Parts[] {
    const oldest = this.#running(machine)?.version ?? 0;
    return this.#all.get(machine)?.chain.filter(({ version }) => version >= oldest) ?? [];
  }
}

function isAnotherVersion(runs: MachineVersion, wanted: MachineVersion): boolean {
  return runs.name === wanted.name && runs.version !== wanted.version;
}

function decoded(bytes: Uint8Array): Call | undefined {
  try {
    return decodeCall(bytes);
  } catch {
    return undefined;
  }
}

/** The reply is hashed, and must be the same whether or not a node has the machine in its program. */
function unknownMachine(name: string): Uint8Array {
  const text = `the cluster runs no machine ${JSON.stringify(name.slice(0, 80))}`;
  return encodeReply({ type: "failed", code: "UnknownCommand", text });
}
