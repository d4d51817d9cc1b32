/**
 * This release's version, for `viewstamp --version` and a node's status. A test compares it with package.json.
 * @module
 */
export const VERSION = "0.7.0";

/** The release that an upgrade can be rolled back to, and its newest built-in versions. A test compares them with it. */
export const PREVIOUS_RELEASE = { name: "0.6.0", featureLevel: 5, jobsVersion: 4 } as const;
