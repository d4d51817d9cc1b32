/**
 * Computes how long a cluster was down from two readings of its host's uptime, one from before the outage and one from
 * after it (docs/internals/replication.md#downtime). The TTLs of keys count that time. Unlike the date, the uptime
 * cannot be set, so it proves that the time has passed.
 * @module
 */

/**
 * How far a host's clocks are ahead of a reference: the process's monotonic clock, or in the log the replicated time.
 */
export interface UptimeReading {
  /** Uptimes compare only if this is equal. */
  readonly clockId: string;
  /** Set if a reboot changes `clockId`. Two uptimes then also show how long an outage has lasted at most. */
  readonly isPerBoot?: true;
  readonly uptimeMs: number;
  readonly wallMs: number;
  /** Each figure is off by at most this much, for as long as this is the newest reading. */
  readonly errorMs: number;
}

/** The body of a tick that replaces the reading in the state; `null` from a primary that has none. */
export interface UptimeTick {
  readonly uptime: UptimeReading | null;
  /**
   * From feature level 6, in a view's first reading: the calendar's offset, whose rise is the outage. `null` says that
   * the calendar may be behind, so that its next correction measures no outage.
   */
  readonly offset?: number | null;
}

/**
 * The time that has certainly passed between two readings without their reference counting it. The wall clock can only
 * lower the result, which covers an uptime that a container or a cloned virtual machine misreports.
 */
export function downtimeBetween(earlier: UptimeReading | undefined, later: UptimeReading | undefined): number {
  if (earlier === undefined || earlier.clockId !== later?.clockId) return 0;
  const lostMs = Math.min(later.uptimeMs - earlier.uptimeMs, later.wallMs - earlier.wallMs);
  return Math.max(0, Math.floor(lostMs - earlier.errorMs - later.errorMs));
}

/**
 * The time between two readings that their reference has not counted, by the uptime alone. `undefined` unless they are
 * of one boot. An uptime that has gone back is not the host's: a container or a restored virtual machine shows it.
 */
export function uptimeBetween(
  earlier: UptimeReading | undefined,
  later: UptimeReading | undefined,
): number | undefined {
  if (later?.isPerBoot !== true || earlier?.clockId !== later.clockId) return undefined;
  const lostMs = later.uptimeMs - earlier.uptimeMs;
  const errorMs = earlier.errorMs + later.errorMs;
  return lostMs < -errorMs ? undefined : Math.max(0, Math.floor(lostMs - errorMs));
}

export function isUptimeReading(value: unknown): value is UptimeReading {
  const { clockId, uptimeMs, wallMs, errorMs } = Object(value);
  return typeof clockId === "string" && [uptimeMs, wallMs, errorMs].every(Number.isFinite);
}
