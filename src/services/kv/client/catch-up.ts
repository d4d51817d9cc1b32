/**
 * An internal option of `watch`, for keys that expire. Their snapshot may never end while they keep changing.
 * @module
 */

/**
 * After this many milliseconds of reading snapshots, the watch yields an empty one at the current version. A symbol,
 * so that it is no public option.
 */
export const CATCH_UP_MS: unique symbol = Symbol.for("viewstamp catch-up limit");

export interface CatchUpOptions {
  readonly [CATCH_UP_MS]?: number;
}
