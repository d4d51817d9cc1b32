/**
 * Computes how long a cluster was down, because the TTLs of keys count that time
 * (docs/internals/replication.md#downtime). It compares the host's uptime before and after the outage. Unlike the date,
 * the uptime cannot be set, so it proves that the time has passed.
 * @module
 */

/** The offsets of a host's clocks from a reference: the process's monotonic clock or, in the log, replicated time. */
export interface UptimeReading {
  /** Two uptimes are comparable only if their `clockId` is equal. */
  readonly clockId: string;
  /** Set if a reboot changes `clockId`. Two uptimes then also give an upper bound on an outage. */
  readonly isPerBoot?: true;
  readonly uptimeMs: number;
  readonly wallMs: number;
  /** Each figure is off by at most this much, for as long as this is the newest reading. */
  readonly errorMs: number;
}

/** The body of a tick that replaces the reading in the state. `uptime` is `null` if the primary has no reading. */
export interface UptimeTick {
  readonly uptime: UptimeReading | null;
  /**
   * From feature level 6, in a view's first reading: the calendar's offset. Its increase is the length of the outage.
   * `null` means that the calendar may be behind, so its next correction must not count as an outage.
   */
  readonly offset?: number | null;
}

/**
 * A lower bound on the time between two readings that their reference has not counted. Taking the minimum with the wall
 * clock guards against a container or a cloned virtual machine that misreports the uptime.
 */
export function downtimeBetween(earlier: UptimeReading | undefined, later: UptimeReading | undefined): number {
  if (earlier === undefined || earlier.clockId !== later?.clockId) return 0;
  const lostMs = Math.min(later.uptimeMs - earlier.uptimeMs, later.wallMs - earlier.wallMs);
  return Math.max(0, Math.floor(lostMs - earlier.errorMs - later.errorMs));
}

/**
 * Like `downtimeBetween`, but by the uptime alone. Returns `undefined` if the readings are from different boots, or if
 * the uptime has gone back, as it can in a container or a restored virtual machine.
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
