/**
 * Builds a replacement for `Temporal.Now` that reads the cluster's date, so that a handler gets the same time on every
 * replica.
 * @module
 */

interface Zoned {
  toPlainDate(): unknown;
  toPlainTime(): unknown;
  toPlainDateTime(): unknown;
}

interface Instant {
  toZonedDateTimeISO(zone: unknown): Zoned;
}

export interface TemporalNow {
  instant(): Instant;
  timeZoneId(): string;
}

/** The part of `Temporal` that this needs. */
export interface TemporalApi {
  Now: TemporalNow;
  readonly Instant: { fromEpochMilliseconds(ms: number): Instant };
}

/** If `date` returns `undefined`, the real clock is used. The default time zone stays the host's, as for `Date`. */
export function nowAt(date: () => number | undefined, real: TemporalNow, api: TemporalApi): TemporalNow {
  const instant = (): Instant => {
    const ms = date();
    return ms === undefined ? real.instant() : api.Instant.fromEpochMilliseconds(ms);
  };
  const zoned = (zone: unknown = real.timeZoneId()): Zoned => instant().toZonedDateTimeISO(zone);
  const clocks = {
    instant,
    zonedDateTimeISO: zoned,
    plainDateISO: (zone?: unknown) => zoned(zone).toPlainDate(),
    plainTimeISO: (zone?: unknown) => zoned(zone).toPlainTime(),
    plainDateTimeISO: (zone?: unknown) => zoned(zone).toPlainDateTime(),
  };
  // Assigning these methods to `Object.create(real)` would throw if `real` is frozen.
  return Object.setPrototypeOf(clocks, real);
}
