/**
 * The properties of a simulated link between two hosts.
 * @module
 */

/** One direction between two hosts. */
export interface Link {
  /** A frame takes from `min` to `max` milliseconds, and occasionally up to `rare`. */
  delay: { min: number; max: number; rare: number };
  /** Bytes per millisecond; a slow link makes frames queue up. */
  rate: number;
  cut: boolean;
  /** Dials over this link are refused, as if nothing listened. */
  refuses: boolean;
}

/** Probabilities per frame of faults that TCP would hide. The protocol must tolerate them anyway. */
export interface FrameFaults {
  readonly drop: number;
  readonly repeat: number;
  readonly reorder: number;
}
