// Importing the package starts nothing, adds no global, and needs no global that an edge runtime lacks.
import assert from "node:assert/strict";
import { createRequire } from "node:module";

const require = createRequire(import.meta.url);
const paths = Object.keys(require("viewstamp/package.json").exports).filter((path) => path !== "./package.json");
// Node creates some globals when its own modules first load.
await import("node:http");

const used = [];
for (const name of ["MessageChannel", "setTimeout", "setInterval", "setImmediate"]) {
  globalThis[name] = new Proxy(globalThis[name], { apply: () => used.push(name), construct: () => [used.push(name)] });
}
const before = Object.getOwnPropertyNames(globalThis);
for (const path of paths) {
  await import(`viewstamp${path.slice(1)}`);
  require(`viewstamp${path.slice(1)}`);
}
assert.deepEqual(used, []);
assert.deepEqual(Object.getOwnPropertyNames(globalThis), before);
