// Bundles programs that use the installed package. Runs in the folder where it is installed.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "esbuild";

/** The files that contribute code to the bundle. */
async function bundle(contents, platform, outfile) {
  const { metafile } = await build({
    stdin: { contents, resolveDir: process.cwd() },
    absWorkingDir: process.cwd(),
    bundle: true,
    format: "esm",
    metafile: true,
    platform,
    ...(outfile === undefined ? { write: false } : { outfile }),
  });
  const [{ inputs }] = Object.values(metafile.outputs);
  return Object.keys(inputs).filter((file) => inputs[file].bytesInOutput > 0);
}

const forNodes = /node_modules\/(@hono|hono|jose)\/|websocket\/listener|ws-server|page\.generated/;
const clients = [
  'export * from "viewstamp/app";',
  'export * from "viewstamp/client";',
  'export * from "viewstamp/locks";',
  'export * from "viewstamp/locks/redlock";',
  'export * from "viewstamp/kv";',
  'export * from "viewstamp/channels";',
  'export * from "viewstamp/jobs";',
  'export * from "viewstamp/edge";',
  'export { connect, defineMachine, ViewstampError } from "viewstamp";',
  'export { connect, defineMachine, ViewstampError } from "viewstamp/kernel";',
];
// On Node, `webSocket()` can listen, so it brings the listener along.
const browserClients = [...clients, 'export * from "viewstamp/transports/websocket";'];
const found = [];
for (const [platform, programs] of Object.entries({ node: clients, browser: browserClients })) {
  for (const program of programs) {
    const files = (await bundle(program, platform)).filter((file) => forNodes.test(file));
    if (files.length > 0) found.push(`${platform}: ${program} ${files.slice(0, 3).join(" ")}`);
  }
}

// Outside the installation, the bundle can load nothing but itself.
const folder = mkdtempSync(join(tmpdir(), "viewstamp-bundle-"));
try {
  const outfile = join(folder, "program.mjs");
  const program = `
    import { memoryStorage, startReplica } from "viewstamp";
    import { connectLocks, locks } from "viewstamp/locks";
    const node = await startReplica({ id: "a", cluster: { a: "ws://127.0.0.1:0" }, machine: locks, storage: memoryStorage() });
    const client = await connectLocks({ cluster: [node.url] });
    await client.request("long enough to be masked by bufferutil".repeat(3), () => console.log("granted"));
    const page = await fetch(node.url.replace("ws:", "http:") + "/ui");
    console.log((await page.text()).split("\\n")[0]);
    await client.close();
    await node.stop();`;
  const files = await bundle(program, "node", outfile);
  assert.match(files.join(), forNodes, "the pattern finds the listener where there is one");
  assert.equal(execFileSync(process.execPath, [outfile], { encoding: "utf8" }), "granted\n<!doctype html>\n");
} finally {
  rmSync(folder, { recursive: true });
}
assert.deepEqual(found, [], "client bundles contain code that only nodes need");
