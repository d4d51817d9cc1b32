/**
 * States this release's version, and the oldest release from which a cluster can upgrade node by node. A test compares
 * the version with package.json.
 * @module
 */
export const VERSION = "0.17.0";

/** Older data upgrades to this release's versions at once. Later upgrades wait, so a rollback to it is possible. */
export const ROLLBACK_FLOOR = { name: "0.16.0", featureLevel: 8 } as const;
