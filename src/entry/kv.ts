/**
 * The built-in key-value machine.
 *
 * @example
 * ```ts
 * import { open } from "viewstamp";
 *
 * const app = await open({ data: "./data" });
 * await app.kv.put({ key: "greeting", value: "hello" });
 * ```
 * @module
 */

export type { LiveOptions } from "../kernel/client/contract.ts";
export type { VersionedMap } from "../kernel/util/versioned-map.ts";
export { entriesOf } from "../services/kv/client/entries.ts";
export type * from "../services/kv/machine.ts";
// The values are listed by name, because esbuild does not initialize a module that is reached through `export *` and
// also by a dynamic import.
export { kv, MAX_KEY_LENGTH, MAX_VALUE_BYTES } from "../services/kv/machine.ts";
export type * from "./machine-types.ts";
