// Bundles a counter and the lock server from `viewstamp/kernel`, checks what the bundles contain and their sizes, and
// runs them through a failover. Runs in the folder where the package is installed.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { build } from "esbuild";

const read = (path) => readFileSync(join("node_modules/viewstamp", path), "utf8");
const COUNTER = /```ts\n(.*?)```/s.exec(read("docs/guides/kernel.md"))[1];
const lockServer = (file) => read(`examples/lock-server/${file}`);
const REPLICA = `
  export { memoryStorage, startReplica } from "viewstamp/kernel";
  export { memory } from "viewstamp/transports/memory";`;

/** The budget is in kB, minified and gzipped. A program with `prints` is also run. */
const BUNDLES = [
  {
    name: "a node of your own machine",
    code: `${REPLICA} export { command, defineMachine, query } from "viewstamp/kernel";`,
    maxKb: 196,
  },
  {
    name: "a node of the lock machine",
    code: `${REPLICA} export { locks } from "viewstamp/locks";`,
    maxKb: 212,
    hasLocks: true,
  },
  { name: "the lock server on WebSockets and files", code: lockServer("server.mjs"), maxKb: 260, hasLocks: true },
  { name: "the counter with its client", code: COUNTER, maxKb: 226, prints: /^1\n2\n$/ },
  {
    name: "the lock server in memory with its clients",
    code: lockServer("in-memory.mjs"),
    maxKb: 280,
    hasLocks: true,
    prints: /has stopped\nbob: the holder is still ada\nbob: holding/,
  },
];

const KERNEL = /^(src\/(kernel|entry|hosting\/setup)|transports|scripts\/shims)\//;
const LOCKS = /^src\/services\/(locks|common)\//;
const LIBRARIES = ["@noble", "jose", "valibot", "viewstamp"];

async function bundle(contents) {
  const { metafile, outputFiles } = await build({
    stdin: { contents, loader: "ts", resolveDir: join(process.cwd(), "node_modules/viewstamp/examples/lock-server") },
    absWorkingDir: process.cwd(),
    bundle: true,
    format: "esm",
    metafile: true,
    minify: true,
    platform: "node",
    write: false,
  });
  const [{ inputs }] = Object.values(metafile.outputs);
  const files = Object.keys(inputs).filter((file) => inputs[file].bytesInOutput > 0 && file !== "<stdin>");
  // Each file of the build names its sources in comments.
  const sources = files.flatMap(
    (file) => readFileSync(file, "utf8").match(/(?<=^\/\/ )(src|transports)\/\S+$/gm) ?? [],
  );
  return { text: outputFiles[0].text, sources, libraries: files.map((file) => file.split("/")[1]) };
}

const { sources: ofFullNode } = await bundle('export { startReplica } from "viewstamp";');
for (const folder of ["services/jobs", "services/gateway", "hosting/http"])
  assert.ok(ofFullNode.join().includes(folder), `a full node has ${folder}`);

// Outside the installation, a bundle can load nothing but itself.
const folder = mkdtempSync(join(tmpdir(), "viewstamp-kernel-"));
try {
  for (const { name, code, maxKb, hasLocks, prints } of BUNDLES) {
    const { text, sources, libraries } = await bundle(code);
    const bytes = gzipSync(text).length;
    console.log(`${name}: ${(bytes / 1000).toFixed(1)} kB`);
    const foreign = [
      ...sources.filter((source) => !KERNEL.test(source) && !(hasLocks && LOCKS.test(source))),
      ...libraries.filter((library) => !LIBRARIES.includes(library)),
    ];
    assert.deepEqual(foreign, [], `${name} has only the kernel`);
    assert.ok(bytes <= 1000 * maxKb, `${name} exceeds its budget of ${maxKb} kB`);
    if (prints === undefined) continue;
    writeFileSync(join(folder, "program.mjs"), text);
    assert.match(execFileSync(process.execPath, [join(folder, "program.mjs")], { encoding: "utf8" }), prints);
  }
} finally {
  rmSync(folder, { recursive: true });
}
