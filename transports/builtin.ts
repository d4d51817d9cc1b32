/**
 * Loads Node's built-in modules in a way that bundlers do not see, so that the transport still bundles for a browser.
 * @module
 */

interface Builtins {
  readonly crypto: typeof import("node:crypto");
  readonly dns: typeof import("node:dns");
  readonly fs: typeof import("node:fs");
  readonly http: typeof import("node:http");
  readonly net: typeof import("node:net");
  readonly os: typeof import("node:os");
  readonly tls: typeof import("node:tls");
}

export async function builtin<Name extends keyof Builtins>(name: Name): Promise<Builtins[Name]> {
  // `getBuiltinModule` also works where `import()` does not, as in Jest. Node has it from 20.16 on.
  const loaded = globalThis.process?.getBuiltinModule?.(name) as Builtins[Name] | undefined;
  const specifier = `node:${name}`;
  return loaded ?? (await import(/* webpackIgnore: true */ /* @vite-ignore */ specifier)).default;
}
