/**
 * Lets the primary switch the cluster to newer machine versions, or add machines (docs/internals/machines.md). Once
 * every member's build supports the versions, the primary asks each member for a durable promise to keep supporting
 * them. When all have promised, it appends the `upgrade` entry.
 * @module
 */
import type { MachineVersion, SupportedVersions } from "../../protocol/machine.ts";
import {
  hasFeature,
  isOlder,
  newestCommon,
  newestOfBoth,
  SYSTEM_MACHINE,
  sameVersions,
  withoutPassive,
} from "../../protocol/machine-versions.ts";
import type { Uses } from "../components.ts";
import type { LedView } from "../primary/led-view.ts";
import type { Progress } from "../primary/progress.ts";

type Dependencies = Uses<"log" | "durability" | "state" | "readiness" | "machinesRecord">;

interface Attempt {
  readonly to: readonly MachineVersion[];
  /** The number of the write that stores this node's own promise. */
  readonly ownWrite: number;
  askedAt: number;
}

export class Upgrade {
  readonly #node: Dependencies;
  readonly #led: LedView;
  #attempt: Attempt | undefined;
  /** The cluster runs the newest versions of this build. That cannot change, because versions never decrease. */
  #runsNewest = false;

  constructor(node: Dependencies, led: LedView) {
    this.#node = node;
    this.#led = led;
  }

  /** The versions to upgrade to now, once every member has promised to support them; otherwise `undefined`. */
  get due(): readonly MachineVersion[] | undefined {
    const attempt = this.#attempt;
    if (attempt === undefined) return undefined;
    const to = this.#wanted();
    if (to === undefined || !sameVersions(attempt.to, to)) return undefined;
    if (this.#node.durability.write < attempt.ownWrite) return undefined;
    return this.#led.backups.every((member) => hasPromised(member, to)) ? to : undefined;
  }

  /** The versions that the cluster is expected to upgrade to soon without an operator's action, if any. */
  get coming(): readonly MachineVersion[] | undefined {
    if (this.#runsNewest) return undefined;
    const { readiness, log, state } = this.#node;
    const { appliedSeqno, versions, machine } = state;
    if (log.upgrades.firstAfter(appliedSeqno) !== undefined)
      return log.upgrades.versionsAfter(log.end, appliedSeqno, versions);
    if (readiness.hasFailed) return undefined;
    // A member that is reconnecting may have a new build. It soon reports its versions, or is removed.
    const known = this.#builds().filter((build) => build !== undefined);
    const to = this.#newestOf([withoutPassive(readiness.hold.allowed, machine.build.passive, versions), ...known]);
    return to === undefined || sameVersions(to, versions) ? undefined : to;
  }

  executed(): void {
    this.#attempt = undefined;
  }

  /** Asks the members for their promises until all have arrived. Called only in an active view. */
  tick(now: number): void {
    const to = this.#wanted();
    if (to === undefined) return;
    if (this.#attempt === undefined || !sameVersions(this.#attempt.to, to)) {
      if (!this.#node.readiness.canPromise(to, this.#node.log.commit)) return;
      const ownWrite = this.#node.machinesRecord.promise(to);
      this.#attempt = { to, ownWrite, askedAt: Number.NEGATIVE_INFINITY };
    }
    const attempt = this.#attempt;
    if (now - attempt.askedAt < this.#node.options.heartbeatMs) return;
    attempt.askedAt = now;
    for (const member of this.#led.backups) {
      if (hasPromised(member, to)) continue;
      this.#led.send(member.peer.id, { type: "ready", vid: this.#led.view.vid, versions: to });
    }
  }

  /** The newest versions that every member supports, if they are newer than the running ones. */
  #wanted(): readonly MachineVersion[] | undefined {
    const { readiness, log, state } = this.#node;
    // A fast path, because this runs at every tick.
    if (this.#runsNewest) return undefined;
    const { passive, supported } = state.machine.build;
    const offered = withoutPassive(readiness.offered, passive, state.versions);
    // Upgrades go one at a time, because an appended entry may still be lost or fail to migrate.
    if (log.upgrades.firstAfter(state.appliedSeqno) !== undefined) return undefined;
    const builds = this.#builds();
    if (builds.includes(undefined)) return undefined;
    const to = this.#newestOf([offered, ...(builds as (readonly SupportedVersions[])[])]);
    if (to === undefined) return undefined;
    if (sameVersions(to, state.versions)) {
      this.#runsNewest = sameVersions(to, newestCommon([withoutPassive(supported, passive, to)]) ?? []);
      return undefined;
    }
    // A restarted member that is still replaying an upgrade may report older versions than the cluster runs.
    return isOlder(to, state.versions) ? undefined : this.#withLevelFirst(to);
  }

  /**
   * A `migrate` or `init` may call `Date.now()`. A cluster without a date can log a guessed date only once it has the
   * feature `strictHandlers`. So the feature level is upgraded first, and the machines after the guess is logged.
   */
  #withLevelFirst(to: readonly MachineVersion[]): readonly MachineVersion[] {
    const { calendarOffset, machine, versions } = this.#node.state;
    const bringsDate = hasFeature(to, "strictHandlers") && !hasFeature(versions, "strictHandlers");
    if (!bringsDate || !machine.build.replacesClock || calendarOffset !== undefined) return to;
    const level = to.filter(({ name }) => name === SYSTEM_MACHINE);
    return newestOfBoth(versions, level);
  }

  #builds(): (readonly SupportedVersions[] | undefined)[] {
    return this.#led.backups.map((member) => (member.isReplicating ? member.connection.supported : undefined));
  }

  #newestOf(builds: readonly (readonly SupportedVersions[])[]): MachineVersion[] | undefined {
    return newestCommon(builds)?.map((one) => this.#withoutEarlyCalendar(one));
  }

  /** Delays a version that needs the date until the date is known. Otherwise the machine would miss session ends. */
  #withoutEarlyCalendar(wanted: MachineVersion): MachineVersion {
    const { calendarOffset, machine, versions } = this.#node.state;
    const needsDate = machine.build.calendarVersions.some((one) => sameVersions([one], [wanted]));
    if (!needsDate || calendarOffset !== undefined) return wanted;
    return versions.find(({ name }) => name === wanted.name) ?? wanted;
  }
}

function hasPromised({ connection: { promised } }: Progress, to: readonly MachineVersion[]): boolean {
  return promised !== undefined && sameVersions(promised, to);
}
