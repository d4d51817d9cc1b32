/**
 * Loads Node's built-in modules in a way that bundlers do not see, so that the transport still bundles for a browser.
 * @module
 */

interface Builtins {
  readonly child_process: typeof import("node:child_process");
  readonly crypto: typeof import("node:crypto");
  readonly dns: typeof import("node:dns");
  readonly fs: typeof import("node:fs");
  readonly http: typeof import("node:http");
  readonly net: typeof import("node:net");
  readonly os: typeof import("node:os");
  readonly tls: typeof import("node:tls");
}

/** @throws in a browser or an edge runtime that lacks the module */
export function builtin<Name extends keyof Builtins>(name: Name): Builtins[Name] {
  const loaded = globalThis.process?.getBuiltinModule?.(name) as Builtins[Name] | undefined;
  if (loaded === undefined) throw new Error(`node:${name} is not available in this runtime`);
  return loaded;
}
