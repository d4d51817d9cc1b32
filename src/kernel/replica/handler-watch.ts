/**
 * Times the handlers and hooks of the machines, and warns of those that block the node for long. A blocked node misses
 * heartbeats, and the cluster may suspect it of having failed (docs/internals/resources.md#slow-handlers).
 * @module
 */

import type { MachineWork, Stopwatch } from "../protocol/costs.ts";
import type { Environment } from "../protocol/environment.ts";
import type { CoreOptions } from "../protocol/options.ts";
import type { HandlerTime } from "../rsm/handler-turns.ts";
import type { ProgressRecord } from "./progress-record.ts";
import { RECENT_MS } from "./recent-problems.ts";

const IN_SLICES = "keep large state in tables, or yield smaller slices from snapshot";
const REMEDIES: Readonly<Record<MachineWork, string>> = {
  command: "split the work over several commands",
  query: "read in pages, or keep the result up to date in commands",
  tick: "do a part of the work in each tick",
  sessionEnded: "leave the work to ticks",
  hook: "keep its result up to date in commands",
  snapshot: IN_SLICES,
  restore: IN_SLICES,
  migrate: "keep large state in tables, and convert their rows in later commands",
};
const STARVED =
  "this is viewstamp's own code, so give the node more CPU or memory, or raise suspectMs on all nodes (above 1000, raise the clients' sessionTtlMs first)";

const OF_ENTRIES: ReadonlySet<MachineWork> = new Set(["command", "tick", "sessionEnded"]);

const WARN_EVERY_MS = 60_000;
/** How many slow handlers `status` lists. The most recent ones are kept. */
const MAX_REPORTED = 4;

export class HandlerWatch implements Stopwatch, HandlerTime {
  /** The time spent in handlers during this event-loop iteration. The `Stepper` resets it. */
  spentMs = 0;
  /** `undefined` until the replication logic has started. */
  progress: ProgressRecord | undefined;
  readonly #environment: Environment;
  readonly #options: CoreOptions;
  /** The names of the user's machines, as opposed to the built-in machines. */
  readonly #users: string[] | undefined;
  readonly #warn: (text: string) => void;
  /** The last long pause of each handler, oldest first. */
  readonly #pauses: Map<string, { readonly text: string; readonly at: number; readonly warnedAt: number }> = new Map();

  constructor(environment: Environment, options: CoreOptions, warn: (text: string) => void, users?: string[]) {
    this.#environment = environment;
    this.#options = options;
    this.#users = users;
    this.#warn = warn;
  }

  get budgetMs(): number {
    return this.#options.heartbeatMs / 2;
  }

  get isUsedUp(): boolean {
    return this.spentMs >= this.budgetMs;
  }

  /** How long handlers must wait after using up `budgetMs`. This costs at most 5 % of their throughput. */
  get restMs(): number {
    return Math.min(this.spentMs / 20, this.#options.heartbeatMs);
  }

  time<Result>(machine: string, work: MachineWork, run: () => Result, name?: string): Result {
    const began = this.#environment.now();
    const { progress } = this;
    const isNamed = progress?.isInDoubt === true && OF_ENTRIES.has(work) && this.#isUsers(machine);
    const result = isNamed ? progress.naming(handlerText(machine, work, name), run) : run();
    const ms = this.#environment.now() - began;
    this.spentMs += ms;
    if (ms >= this.#options.suspectMs / 2) this.#report(machine, work, name, ms);
    return result;
  }

  /** Describes the long pauses of the last ten minutes; empty if there were none. */
  get problem(): string {
    const since = this.#environment.now() - RECENT_MS;
    return [...this.#pauses.values()].flatMap(({ text, at }) => (at > since ? text : [])).join("; ");
  }

  #isUsers(machine: string): boolean {
    return this.#users?.includes(machine) ?? true;
  }

  #report(machine: string, work: MachineWork, name: string | undefined, ms: number): void {
    const isUsers = this.#isUsers(machine);
    // A built-in migration runs once, and the user cannot speed it up. The `upgraded` event reports its pause.
    if (!isUsers && work === "migrate") return;
    const what = handlerText(machine, work, name);
    const text = `${what} blocked this node for ${Math.round(ms)} ms (suspectMs is ${this.#options.suspectMs}): ${isUsers ? REMEDIES[work] : STARVED}`;
    const at = this.#environment.now();
    const { warnedAt = Number.NEGATIVE_INFINITY } = this.#pauses.get(what) ?? {};
    const isDue = at - warnedAt >= WARN_EVERY_MS;
    this.#pauses.delete(what);
    this.#pauses.set(what, { text, at, warnedAt: isDue ? at : warnedAt });
    if (this.#pauses.size > MAX_REPORTED) this.#pauses.delete(this.#pauses.keys().next().value!);
    // An observer may stop the node, which must not happen in the middle of a step.
    if (isDue) this.#environment.afterIteration(() => this.#warn(text));
  }
}

/** `name` comes from a client and may be any string, so it is shortened and stripped of control characters. */
function handlerText(machine: string, work: MachineWork, name: string | undefined): string {
  return `${work}${name === undefined ? "" : ` "${name.slice(0, 80).replace(/\p{C}/gu, "?")}"`} of machine "${machine}"`;
}
