/**
 * The properties of a simulated link between two hosts.
 * @module
 */

/** One direction between two hosts. */
export interface Link {
  /** Milliseconds: each frame takes from `least` to `most`, and now and then up to `rare`. */
  delay: { min: number; max: number; rare: number };
  /** Bytes per millisecond; a slow link makes frames queue up. */
  rate: number;
  cut: boolean;
  /** Who dials this way is refused, as if nobody listened there. */
  refuses: boolean;
}

/** Faults inside a connection that TCP would never show; the protocol claims to bear them. Probabilities per frame. */
export interface FrameFaults {
  readonly drop: number;
  readonly repeat: number;
  readonly reorder: number;
}
