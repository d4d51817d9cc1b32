/**
 * Tells the primary whether a command calls a machine that has a `tick` hook. If that machine's deadline has passed,
 * the primary appends a tick before the command. So the handler finds the overdue work already done. Built-in machines
 * do not need this, because their commands check the deadlines themselves.
 * @module
 */
import { calleeOf } from "../protocol/calls.ts";
import type { TickingMachines, TickNeed } from "../protocol/machine.ts";
import { SYSTEM_MACHINE } from "../protocol/machine-versions.ts";
import type { QuotaSource, Services } from "./contracts/services.ts";
import type { Router } from "./router.ts";

const NONE: readonly string[] = [];

export class Ticking implements TickingMachines {
  readonly reachedByEnd: readonly string[];
  readonly #router: Router;
  readonly #services: Services;
  readonly #source: Pick<QuotaSource, "unwrapped">;
  /** Maps each machine with a `tick` to `[name]`. Any version counts, because an upgrade may precede the entry. */
  readonly #alone: ReadonlyMap<string, readonly string[]>;

  constructor(router: Router, services: Services, source: Pick<QuotaSource, "unwrapped">) {
    const ticking = router.users.filter(({ chain }) => chain.some(({ tick }) => tick));
    this.reachedByEnd = ticking.filter(({ chain }) => chain.some((one) => one.sessionEnded)).map(({ name }) => name);
    this.#router = router;
    this.#services = services;
    this.#source = source;
    this.#alone = new Map(ticking.map(({ name }) => [name, [name]]));
  }

  reachedBy(command: Uint8Array): readonly string[] {
    const callee = this.#alone.size === 0 ? undefined : calleeOf(command);
    if (callee?.machine !== SYSTEM_MACHINE) return this.#named(callee);
    const called = this.#named(calleeOf(this.#source.unwrapped(command)));
    return this.#services.systemCommands[callee.name]?.endsSessions ? [...called, ...this.reachedByEnd] : called;
  }

  needOf(name: string, now: number, calendarOffset: number | undefined): TickNeed {
    if (!this.#alone.has(name)) return "exempt";
    return this.#router.find(name)?.tickNeed(now, calendarOffset) ?? "notDue";
  }

  backingOff(now: number, calendarOffset?: number): readonly string[] {
    if (!this.#router.hasFeature("tickBackoff")) return NONE;
    return this.#router.running.filter((runner) => runner.backsOff(now, calendarOffset)).map(({ name }) => name);
  }

  #named(callee: { readonly machine: string } | undefined): readonly string[] {
    return (callee && this.#alone.get(callee.machine)) ?? NONE;
  }
}
