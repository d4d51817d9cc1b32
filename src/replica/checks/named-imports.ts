/**
 * Lets `import { randomUUID } from "node:crypto"` see a spy. Node can only update the named imports of all its modules
 * at once. That would also copy a test's mocks into them, where they would stay after the test has removed them.
 * @module
 */
import { unlessThrown } from "../../util/unless-thrown.ts";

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
  "process",
];

/** Not all of `process`: common packages replace `cwd` and `reallyExit` for good, and a look at `stdin` may open it. */
const OF_PROCESS = ["hrtime", "uptime", "nextTick", "exit", "kill", "memoryUsage"];

/** A function with `mock` or `clock` is a mock or a fake timer that was installed before this module was loaded. */
const originals = /* @__PURE__ */ OFTEN_MOCKED.flatMap((name) => {
  const on = builtIn(name) ?? {};
  // graceful-fs, which many packages load, replaces `close` and `closeSync` for good.
  return (name === "process" ? OF_PROCESS : Object.getOwnPropertyNames(on))
    .map((key) => ({ key, value: Object.getOwnPropertyDescriptor(on, key)?.value }))
    .filter(({ key, value }) => typeof value === "function" && !key.startsWith("close"))
    .map(({ key, value }) => ({ on, key, value: value.mock || value.clock ? undefined : value }));
});

/** The function that updates named imports, unless something is mocked. */
export function namedImportsUpdater(): (() => void) | undefined {
  if (originals.some(({ on, key, value }) => on[key] !== value)) return undefined;
  return builtIn("module")?.["syncBuiltinESMExports"];
}

export function builtIn(name: string): Record<string, () => void> | undefined {
  return unlessThrown(() => globalThis.process.getBuiltinModule(`node:${name}`) as Record<string, () => void>);
}
