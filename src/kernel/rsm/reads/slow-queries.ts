/**
 * Refuses queries that block the event loop for too long (docs/internals/resources.md#slow-handlers). Otherwise a
 * client's retries could take down one primary after another. A query gets a *strike* if a node executes it for long
 * and then loses its role. That node tells its peers. After a second long execution, on any node, the query is refused.
 * One strike is not proof, because a process can be paused in the middle of any query.
 * @module
 */
import { timeout } from "../../config/timeouts.ts";
import { decodeCall, encodeReply } from "../../protocol/calls.ts";
import { encodeValue } from "../../protocol/codec/values.ts";
import { fingerprintOf } from "../../protocol/fingerprint.ts";
import type { Asker } from "../../protocol/machine.ts";
import { SYSTEM_MACHINE } from "../../protocol/machine-versions.ts";
import type { SlowQuery } from "../../protocol/messages.ts";
import type { NodeId } from "../../protocol/view.ts";
import type { Context } from "../context.ts";
import type { ReplicatedState } from "../state/state.ts";

interface Dependencies extends Context {
  readonly state: ReplicatedState;
}

interface Suspect {
  /** The last report of each node. */
  readonly reports: Map<NodeId, SlowQuery>;
  readonly handler: string;
  readonly at: number;
}

const NONE: readonly Suspect[] = [];
const MAX_STRIKES = 2;
/** A handler is refused for all inputs once this many inputs have strikes, with no fast execution in between. */
const MAX_SLOW_INPUTS = 3;
/**
 * That refusal must end, because only an execution can show that other inputs are fast. It lasts as long as the slow
 * executions took in total, multiplied by this factor for each further slow input.
 */
const REFUSAL_GROWTH = 8;
const MAX_SUSPECTS = 1024;
const FORGET_MS = 600_000;

export class SlowQueries {
  readonly #node: Dependencies;
  /** Keyed by `keyOf`, and ordered by the time of the last strike. */
  readonly #suspects: Map<string, Suspect> = new Map();
  /** For each handler, the keys of the queries that got a strike since the handler last ran fast. */
  readonly #streaks: Map<string, Set<string>> = new Map();
  #lastLongExecution: (Pick<SlowQuery, "query" | "handler" | "ms"> & { readonly at: number }) | undefined;
  /** The time of the last tick. */
  #now = 0;
  #subjectReads = 0;
  readonly #onSubjectRead = (): void => void this.#subjectReads++;

  constructor(node: Dependencies) {
    this.#node = node;
  }

  /** Runs a query or refuses it. The refusal is an ordinary answer, so it reaches clients of every kind and release. */
  readonly run: ReplicatedState["query"] = (body, time, asker, onThrown, onTimeRead) => {
    const { state, options, scheduler } = this.#node;
    const { scope, subject, onCallerRead } = asker ?? {};
    const own = this.#suspectOf(body, { subject });
    const shared = this.#suspectOf(body);
    const streak = this.#streaks.size === 0 ? NONE : this.#streakOf(handlerOf(body));
    const ownRefusal = refusalOf(own, NONE, this.#now);
    // Mark the refusal as depending on the subject, so that subscribers with other subjects do not share it.
    if (ownRefusal !== undefined) onCallerRead?.("subject");
    const refusal = ownRefusal ?? refusalOf(shared, streak, this.#now);
    if (refusal !== undefined) return refusal;
    const before = scheduler.handlerTime.spentMs;
    const subjectReads = this.#subjectReads;
    const watched = { scope, subject, onCallerRead, onSubjectRead: this.#onSubjectRead };
    const answer = state.query(body, time, watched, onThrown, onTimeRead);
    const ms = Math.round(scheduler.handlerTime.spentMs - before);
    const caller = this.#subjectReads === subjectReads ? undefined : watched;
    const suspect = caller === undefined ? shared : own;
    const isSuspected = suspect !== undefined || streak.length > 0;
    // The peers may already have waited for one heartbeat interval when the query began.
    if (ms >= options.suspectMs - options.heartbeatMs) {
      this.#lastLongExecution = { query: keyOf(body, caller), handler: handlerOf(body), ms, at: this.#now };
      if (isSuspected) this.#strike();
    } else if (isSuspected) this.#acquit(keyOf(body, caller), handlerOf(body), streak.concat(suspect ?? []), ms);
    return answer;
  };

  /** Called when a view removes this node or replaces it as primary. An operator may have asked for the latter. */
  unseated(isRemoved: boolean): void {
    if (isRemoved || (this.#lastLongExecution?.ms ?? 0) >= this.#node.options.suspectMs) this.#strike();
  }

  onReport(from: NodeId, report: SlowQuery): void {
    this.#record(from, report);
    // The successor of a blocked primary usually gets the query before the report.
    if (report.strikes > 0 && report.query === this.#lastLongExecution?.query) this.#strike();
  }

  /** Resends this node's recent reports. Call for each new view and connection, as a long pause can lose messages. */
  share(): void {
    for (const [query, suspect] of this.#suspects) {
      if (!this.#isRecent(suspect)) continue;
      const { handler, reports } = suspect;
      const own = reports.get(this.#node.config.self.id);
      if (own !== undefined) this.#send(own);
      // A peer may have missed the fast execution that ended the streak. An empty `query` ends it and keeps the
      // strikes.
      if (this.#streaks.get(handler)?.has(query) !== true)
        this.#send({ type: "slowQuery", query: "", handler, strikes: 0, ms: 0 });
    }
  }

  tick(now: number): void {
    this.#now = now;
    this.#forgetOld();
  }

  #strike(): void {
    const last = this.#lastLongExecution;
    this.#lastLongExecution = undefined;
    if (last === undefined || !this.#isRecent(last)) return;
    const { id } = this.#node.config.self;
    const earlier = this.#suspects.get(last.query)?.reports.get(id)?.strikes ?? 0;
    const report: SlowQuery = {
      type: "slowQuery",
      query: last.query,
      handler: last.handler,
      strikes: earlier + 1,
      ms: last.ms,
    };
    this.#record(id, report);
    this.#send(report);
  }

  #suspectOf(body: Uint8Array, caller?: Pick<Asker, "subject">): Suspect | undefined {
    return this.#suspects.size === 0 ? undefined : this.#suspects.get(keyOf(body, caller));
  }

  #streakOf(handler: string): readonly Suspect[] {
    return [...(this.#streaks.get(handler) ?? [])].flatMap((query) => this.#suspects.get(query) ?? []);
  }

  #record(from: NodeId, report: SlowQuery): void {
    const { query, handler, strikes } = report;
    const reports = this.#suspects.get(query)?.reports ?? new Map();
    if (strikes > 0 && strikes === reports.get(from)?.strikes) return;
    const isKnown = this.#suspects.delete(query);
    if (strikes === 0) return void this.#streaks.delete(handler);
    this.#suspects.set(query, { reports: reports.set(from, report), handler, at: this.#now });
    // Further strikes against an input may arrive after the fast execution that ended its streak.
    if (!isKnown) this.#streaks.getOrInsertComputed(handler, () => new Set()).add(query);
    this.#forgetOld();
  }

  #forgetOld(): void {
    for (const [query, { handler, at }] of this.#suspects) {
      if (this.#now - at < FORGET_MS && this.#suspects.size <= MAX_SUSPECTS) return;
      this.#suspects.delete(query);
      if (this.#streaks.get(handler)?.has(query) === true) this.#streaks.delete(handler);
    }
  }

  #isRecent({ at }: { readonly at: number }): boolean {
    return this.#now - at <= timeout(this.#node.options, "blameQuery");
  }

  #acquit(query: string, handler: string, suspects: readonly Suspect[], ms: number): void {
    const report: SlowQuery = { type: "slowQuery", query, handler, strikes: 0, ms };
    const reporters = suspects.flatMap(({ reports }) => [...reports.keys()]);
    this.#record(this.#node.config.self.id, report);
    this.#send(report, reporters);
  }

  #send(report: SlowQuery, reporters: Iterable<NodeId> = []): void {
    const { output, config } = this.#node;
    const members = config.view?.members.map(({ id }) => id) ?? [];
    for (const id of new Set([...members, ...reporters]))
      if (id !== config.self.id) output.send(id, report, config.viewWrite);
  }
}

/** Identifies a query and its input. The subject is included if the execution has read it. */
function keyOf(body: Uint8Array, caller: Pick<Asker, "subject"> | undefined): string {
  const key = fingerprintOf(body);
  return caller === undefined ? key : fingerprintOf(encodeValue([key, caller.subject]));
}

/** Returns the handler's name, unwrapping a query from the HTTP API. Returns "" if the bytes are not a call. */
function handlerOf(body: Uint8Array): string {
  try {
    const call = decodeCall(body);
    const { machine, name } = call.machine === SYSTEM_MACHINE ? decodeCall(Object(call.input).body) : call;
    return `${machine}.${name}`.slice(0, 256);
  } catch {
    return "";
  }
}

function slowestMs({ reports }: Suspect): number {
  return Math.max(...[...reports.values()].map(({ ms }) => ms));
}

function refusedUntil(streak: readonly Suspect[]): number {
  const spentMs = streak.reduce((sum, suspect) => sum + slowestMs(suspect), 0);
  return Math.max(...streak.map(({ at }) => at)) + spentMs * REFUSAL_GROWTH ** (streak.length - MAX_SLOW_INPUTS);
}

function refusalOf(suspect: Suspect | undefined, streak: readonly Suspect[], now: number): Uint8Array | undefined {
  const isAlwaysSlow = streak.length >= MAX_SLOW_INPUTS && now < refusedUntil(streak);
  const blamed = isAlwaysSlow ? streak[0] : suspect;
  if (blamed === undefined) return undefined;
  const reports = [...blamed.reports.values()];
  if (!isAlwaysSlow && reports.reduce((sum, { strikes }) => sum + strikes, 0) < MAX_STRIKES) return undefined;
  const text =
    `the query is too slow: it took ${slowestMs(blamed)} ms and caused a view change, ` +
    `so it is refused with ${isAlwaysSlow ? "every" : "this"} input for up to ten minutes; make it faster, or raise suspectMs on all nodes (above 1000, raise the clients' sessionTtlMs first)`;
  return encodeReply({ type: "failed", code: "MachineFailed", text });
}
