/**
 * Lets `import { randomUUID } from "node:crypto"` see a spy. Node can only update the named imports of all its modules
 * at once. That would also copy a test's mocks into them, where they would stay after the test has removed them.
 * @module
 */

const OFTEN_MOCKED = [
  "timers",
  "timers/promises",
  "fs",
  "fs/promises",
  "child_process",
  "os",
  "crypto",
  "http",
  "https",
  "net",
  "dns",
  "dns/promises",
];

const originals = /* @__PURE__ */ OFTEN_MOCKED.flatMap((name) => {
  const on = builtIn(name) ?? {};
  // graceful-fs, which many packages load, replaces `close` and `closeSync` for good.
  return Object.entries(Object.getOwnPropertyDescriptors(on))
    .filter(([key, { value }]) => typeof value === "function" && !key.startsWith("close"))
    .map(([key, { value }]) => ({ on, key, value: Object(value).mock ? undefined : value }));
});

/** The function that updates named imports, unless something is mocked. */
export function namedImportsUpdater(): (() => void) | undefined {
  if (originals.some(({ on, key, value }) => on[key] !== value)) return undefined;
  return builtIn("module")?.["syncBuiltinESMExports"];
}

export function builtIn(name: string): Record<string, () => void> | undefined {
  return attempt(() => globalThis.process.getBuiltinModule(`node:${name}`) as Record<string, () => void>);
}

/** Where a runtime or a sandbox lacks something, a check may miss a call, but must never fail the handler. */
export function attempt<Result>(part: (() => Result) | undefined): Result | undefined {
  try {
    return part?.();
  } catch {
    return undefined;
  }
}
