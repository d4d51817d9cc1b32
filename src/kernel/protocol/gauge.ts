/**
 * Defines `Gauge`, a figure that a node or a machine reports in `status` and in the metrics.
 * @module
 */
/** A figure for monitoring. `status` reports a problem when `value` has reached `limit`. */
export interface Gauge {
  /** A fixed name. It becomes part of a metric, so it must not contain user data. */
  readonly name: string;
  /** The current figure. */
  readonly value: number;
  /** The figure at which further work is refused, if there is one. */
  readonly limit?: number | undefined;
}
