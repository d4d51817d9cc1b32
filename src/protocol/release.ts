/**
 * This release's version, for `viewstamp --version` and a node's status. A test compares it with package.json.
 * @module
 */
export const VERSION = "0.6.0";
