/**
 * Implements the *upgrade hold*, which leaves operators time to roll back (docs/internals/machines.md#the-hold). Once
 * the cluster has switched to new machine versions, the previous build can no longer open the data. So after its first
 * start with new code, a member waits before it offers the new versions to the primary. Until then they are *on hold*.
 * @module
 */
import type { VersionsOnHold } from "../../protocol/access.ts";
import type { NodeStatus } from "../../protocol/client-messages.ts";
import { encodeValue } from "../../protocol/codec/values.ts";
import { fingerprintOf } from "../../protocol/fingerprint.ts";
import { holdTexts } from "../../protocol/hold-text.ts";
import type { MachineVersion, SupportedVersions } from "../../protocol/machine.ts";
import {
  isKernelAlone,
  isSystemName,
  KERNEL_MACHINE,
  levelOrVersionOf,
  newestOfBoth,
  sameVersions,
  versionOf,
  versionsOf,
  withOneSystem,
} from "../../protocol/machine-versions.ts";
import { DEFAULT_HOLD_MS } from "../../protocol/options.ts";
import { ROLLBACK_FLOOR } from "../../protocol/release.ts";
import type { RecordedResult } from "../../protocol/results.ts";
import { includesIdentity } from "../../protocol/view.ts";
import type { WallClock } from "../calendar/wall-clock.ts";
import type { Context } from "../context.ts";
import type { ReplicatedLog } from "../log/replicated-log.ts";
import type { ReplicatedState } from "../state/state.ts";
import type { MachinesRecord } from "./machines-record.ts";
import type { VersionHistory } from "./version-history.ts";

interface Dependencies extends Context {
  readonly log: ReplicatedLog;
  readonly state: ReplicatedState;
  readonly versions: VersionHistory;
  readonly machinesRecord: MachinesRecord;
  readonly wallClock: WallClock;
}

type FirstStarts = NonNullable<RecordedResult["firstStarts"]>;

/**
 * The hold of one machine. Until the monotonic time `until`, this node offers no version above `version`, although its
 * build has `newest`. A `version` of 0 means that the cluster does not have the machine yet, and must not add it.
 */
interface Limit extends MachineVersion {
  readonly newest: number;
  readonly until: number;
}

/** After a restart, the warning is repeated only after this long, so that a short script does not print it. */
const REMINDER_MS = 60_000;

/** In `#firstStarts`, the key of the time since which some node has been outside the view. */
const ABSENCE = "absence";

export class UpgradeHold implements VersionsOnHold {
  readonly #node: Dependencies;
  /** The versions up to which the built-in machines are upgraded at once, without a hold by default. */
  readonly #floor: readonly MachineVersion[];
  readonly #newest: readonly MachineVersion[];
  /** `#newest` with only one system machine: the versions of a cluster that this build creates. */
  readonly #usual: readonly MachineVersion[];
  /**
   * Identifies the built-in machines' versions. Their hold counts from the first start with these versions, so that
   * frequent deploys of the application cannot extend it for ever.
   */
  readonly #releaseKey: string;
  readonly #buildKey: string;
  readonly #stored: FirstStarts;
  /**
   * When this node first started with this release and with this build. The times are monotonic, so that setting the
   * wall clock ends no hold. Empty before the first tick.
   */
  readonly #firstStarts: Map<string, number> = new Map();
  #limits: readonly Limit[] = [];
  /** The limits that have not expired. `#limits` also contains expired limits that `prolong` keeps in force. */
  #due: readonly Limit[] = [];
  /** For each machine, the number of `prolong` calls that are still in force. */
  readonly #prolonging: Map<string, number> = new Map();
  #allowed: readonly SupportedVersions[];
  #servesSince: number | undefined;
  #hasLogged = false;

  constructor(node: Dependencies, recorded: RecordedResult | undefined) {
    const { supported } = node.state.machine.build;
    this.#node = node;
    this.#floor = node.options.floorVersions ?? [];
    this.#newest = supported.map(({ name, versions }) => ({ name, version: versions.at(-1)! }));
    this.#usual = withOneSystem(this.#newest);
    this.#releaseKey = fingerprintOf(encodeValue(this.#usual.filter(({ name }) => this.#isBuiltIn(name))));
    this.#buildKey = fingerprintOf(encodeValue(this.#usual));
    this.#stored = (recorded?.incarnation === node.config.self.incarnation && recorded.firstStarts) || {};
    this.#allowed = supported;
  }

  /** The supported versions that are not on hold. The array's identity changes only when its contents do. */
  get allowed(): readonly SupportedVersions[] {
    return this.#allowed;
  }

  limitOf(machine: string): number | undefined {
    if (!this.#node.config.isMember()) return undefined;
    return this.#due.find(({ name }) => name === machine)?.version ?? Number.POSITIVE_INFINITY;
  }

  prolong(machine: string): () => void {
    const add = (step: number): void => void this.#prolonging.set(machine, (this.#prolonging.get(machine) ?? 0) + step);
    add(1);
    return () => add(-1);
  }

  /** The start times to store. A different build overwrites them, so a rollback restarts the hold. */
  get firstStarts(): FirstStarts {
    if (this.#firstStarts.size === 0) return this.#stored;
    return Object.fromEntries([...this.#firstStarts].map(([key, at]) => [key, this.#wallTime(at)]));
  }

  /** True if the hold began with this process. */
  get isNew(): boolean {
    return this.#limits.length > 0 && this.#firstStarts.size > 0 && this.#stored[this.#buildKey] === undefined;
  }

  get status(): NodeStatus["hold"] {
    const { passive } = this.#node.state.machine.build;
    const machines = this.#limits
      .filter(({ name }) => !passive.includes(name) || versionOf(this.#binding, name) > 0)
      .map(({ name, newest, until }) => ({
        name,
        version: newest,
        ...(Number.isFinite(until) && { until: this.#wallTime(until) }),
      }));
    if (machines.length === 0 || this.#firstStarts.size === 0) return undefined;
    return { machines, ...(this.#suitsFloor && { rollbackRelease: ROLLBACK_FLOOR.name }) };
  }

  /** Returns a warning for each machine that this build's clients cannot call at all during the hold. */
  get outages(): string[] {
    return this.#limits.flatMap(({ name, version }) =>
      version > 0 && version < versionOf(this.#node.options.callVersions ?? [], name)
        ? `every call of the new build to machine "${name}" fails with WrongMachine until the switch, because its new version has a migrate or changes every call. If version ${version} may execute them, define client.lowestVersion; otherwise set upgradeAfterMs (--upgrade-after) to 0, after which you cannot roll back`
        : [],
    );
  }

  /** Called at the start, at every tick and for every new view. */
  update(now: number): void {
    const { config, wallClock, state } = this.#node;
    const at = wallClock.monotonic(now);
    const { skewMs } = wallClock;
    if (this.#firstStarts.size === 0 && skewMs !== undefined)
      for (const key of [this.#releaseKey, this.#buildKey, ABSENCE])
        this.#firstStarts.set(key, Math.min(at, (this.#stored[key] ?? Number.POSITIVE_INFINITY) - skewMs));
    const { acceptors = [], members = [] } = config.view ?? {};
    if (acceptors.every((one) => includesIdentity(members, one))) this.#firstStarts.delete(ABSENCE);
    else if (this.#firstStarts.size > 0 && !this.#firstStarts.has(ABSENCE)) this.#firstStarts.set(ABSENCE, at);
    // A learner promises nothing, and must be able to join a cluster that has switched.
    this.#due = config.isMember() && !sameVersions(state.versions, this.#usual) ? this.#limitsAt(at) : [];
    const prolonged = config.isMember() ? this.#limits.filter(({ name }) => this.#prolonging.get(name)) : [];
    const limits =
      prolonged.length === 0
        ? this.#due
        : this.#newest.flatMap(({ name }) => [...prolonged, ...this.#due].find((one) => one.name === name) ?? []);
    if (!sameVersions(limits, this.#limits)) this.#allowed = within(state.machine.build.supported, limits);
    this.#limits = limits;
  }

  /** Called while the view serves, so that a node that has missed the switch logs nothing. */
  logOnce(now: number): void {
    if (this.#hasLogged || this.#limits.length === 0) return;
    this.#servesSince ??= now;
    if (!this.isNew && now - this.#servesSince < REMINDER_MS && this.outages.length === 0) return;
    const { status } = this;
    if (status === undefined) return;
    this.#hasLogged = true;
    for (const text of [holdTexts([status]).join(". "), ...this.outages])
      this.#node.output.happened({ event: "warning", text });
  }

  #limitsAt(at: number): Limit[] {
    const { upgradeAfterMs } = this.#node.options;
    // Extend the hold when a node leaves: its own hold may have just begun, or it may be restarting with the new build.
    const earliest = this.#firstStarts.get(ABSENCE) ?? Number.NEGATIVE_INFINITY;
    const binding = this.#binding;
    // An edited version is never put on hold, because its code already runs in place of the old version's code.
    const edited = this.#node.state.machine.build.edits.filter(({ name }) => versionOf(binding, name) > 0).toReversed();
    // A kernel-only cluster adds the services in their newest versions, so that its feature level never falls.
    const atOnce = isKernelAlone(binding) && !isKernelAlone(this.#newest) ? this.#newest : this.#floor;
    const permitted = [edited, upgradeAfterMs === undefined ? atOnce : []].reduce(newestOfBoth, binding);
    const candidates = versionOf(binding, KERNEL_MACHINE) > 0 ? this.#newest : this.#usual;
    const limits = candidates.flatMap(({ name, version: newest }) => {
      const isBuiltIn = this.#isBuiltIn(name);
      const since = this.#firstStarts.get(isBuiltIn ? this.#releaseKey : this.#buildKey) ?? at;
      const until = Math.max(since, earliest) + (upgradeAfterMs ?? (isBuiltIn ? DEFAULT_HOLD_MS : 0));
      const version = versionOf(permitted, name);
      return version < newest && at < until ? { name, version, newest, until } : [];
    });
    return this.#withLevelsAwaited(limits);
  }

  /** Also puts on hold each version that needs a feature level that is on hold, since it would end the hold early. */
  #withLevelsAwaited(limits: Limit[]): Limit[] {
    const level = limits.findLast(({ name }) => isSystemName(name));
    if (level === undefined) return limits;
    const { levelledVersions, supported } = this.#node.state.machine.build;
    const waiting = levelledVersions.filter((one) => one.level > level.version);
    return this.#newest.flatMap(({ name, version: newest }) => {
      const own = limits.find((one) => one.name === name);
      const first = versionOf(waiting, name);
      if (first <= versionOf(this.#binding, name)) return own ?? [];
      const version = own?.version ?? versionsOf(supported, name).findLast((one) => one < first) ?? 0;
      return { name, version, newest, until: Math.max(level.until, own?.until ?? level.until) };
    });
  }

  /** The versions that a build needs in order to open this node's data. */
  get #binding(): readonly MachineVersion[] {
    const { versions, log, machinesRecord } = this.#node;
    return newestOfBoth(versions.after(log.end), machinesRecord.promised);
  }

  get #suitsFloor(): boolean {
    const binding = this.#binding;
    return this.#floor.every(({ name, version }) => levelOrVersionOf(binding, name) <= version);
  }

  #isBuiltIn(name: string): boolean {
    return levelOrVersionOf(this.#floor, name) > 0;
  }

  #wallTime(monotonic: number): number {
    return Math.max(0, Math.round(monotonic + this.#node.wallClock.skewMs!));
  }
}

function within(supported: readonly SupportedVersions[], limits: readonly Limit[]): SupportedVersions[] {
  return supported.flatMap(({ name, versions: all }) => {
    const limit = limits.find((one) => one.name === name);
    const versions = all.filter((version) => limit === undefined || version <= limit.version);
    return versions.length > 0 ? { name, versions } : [];
  });
}
