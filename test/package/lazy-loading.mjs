// A single node without a port loads little in the application's thread, and starts one thread. Runs on Node, in the
// folder where the package is installed.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync } from "node:fs";
import { Session } from "node:inspector";

const loadedBefore = process.moduleLoadList.length;
let threads = 0;
process.on("worker", () => threads++);

const { open } = await import("viewstamp");
const app = await open({ data: mkdtempSync("data-") });
await app.kv.put({ key: "first", value: "put" });
assert.equal((await app.node.status()).thread, "own thread");
await app.close();
assert.equal(threads, 1);

const builtins = process.moduleLoadList.slice(loadedBefore);
assert.deepEqual(
  builtins.filter((name) => /^NativeModule (https?|tls|zlib)$/.test(name)),
  [],
);

const sources = [];
const session = new Session();
session.connect();
session.on("Debugger.scriptParsed", ({ params: { url } }) => {
  if (url.includes("/viewstamp/dist/"))
    sources.push(...(readFileSync(new URL(url), "utf8").match(/(?<=^\/\/ )src\/.*/gm) ?? []));
});
session.post("Debugger.enable");
session.disconnect();
assert.ok(sources.includes("src/kernel/client/core.ts"), "the built files name their sources");
assert.deepEqual(
  sources.filter((path) => /^src\/\w+\/(rsm|paxos|http)\/|^src\/services\/(kv|locks|jobs)\/.*machine\.ts/.test(path)),
  [],
);

// The thread starts before the options are checked. It must not keep the process alive after a refusal.
const refused = `import("viewstamp").then(({ open }) => open({ data: "unused", id: 1 })).catch(({ code }) => console.log(code))`;
assert.equal(execFileSync(process.execPath, ["-e", refused], { encoding: "utf8" }), "InvalidOptions\n");
