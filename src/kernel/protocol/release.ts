/**
 * States this release's version, and the oldest release from which a cluster can upgrade node by node. A test compares
 * the version with package.json.
 * @module
 */
export const VERSION = "0.16.0";

/** Older data switches to these versions at once. Newer ones wait, so that this release can still open the data. */
export const ROLLBACK_FLOOR = { name: "0.16.0", featureLevel: 8 } as const;
