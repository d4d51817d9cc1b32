/**
 * The published suites of Keyv and Verrou, each under its own runner. The runners are installed
 * into a temporary folder, unless VIEWSTAMP_ADAPTER_SUITES names a folder that has them.
 */
import { execSync, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { HANG_MS } from "../harness/within.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
const given = process.env["VIEWSTAMP_ADAPTER_SUITES"];
const folder = given ?? mkdtempSync(join(tmpdir(), "viewstamp-adapters-"));

const PRODUCT = `
export { keyvStore } from "./src/adapters/keyv.ts";
export { verrouStore } from "./src/adapters/verrou.ts";
export { startCluster } from "./src/entry/cluster.ts";
export { kv } from "./src/entry/kv.ts";`;

const CLUSTER = `
import { keyvStore, kv, startCluster, verrouStore } from "./product.mjs";
const cluster = await startCluster({ nodes: 3, machine: kv });
const client = await cluster.connect();`;

const KEYV = `${CLUSTER}
import suite, { keyvIteratorTests } from "@keyv/test-suite";
import Keyv from "keyv";
import * as test from "vitest";
suite(test, Keyv, () => keyvStore(client));
keyvIteratorTests(test, Keyv, () => keyvStore(client));
test.afterAll(() => cluster.close());`;

const VERROU = `${CLUSTER}
import { registerStoreTestSuite } from "@verrou/core/test_suite";
import { test } from "@japa/runner";
test.group("verrou", (group) => {
  group.each.setup(async () => {
    for (const { key } of (await client.list({})).entries) await client.delete(key);
  });
  group.teardown(() => cluster.close());
  registerStoreTestSuite({ test, createStore: verrouStore(client).factory });
});`;

const JAPA = `
import { assert } from "@japa/assert";
import { configure, processCLIArgs, run } from "@japa/runner";
processCLIArgs([]);
configure({ files: ["verrou.japa.mjs"], plugins: [assert()], timeout: ${HANG_MS} });
await run();`;

test.before(async () => {
  if (given === undefined) {
    const { devDependencies } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
    // Keyv's published suite is that of version 5.
    const libraries = `keyv@${devDependencies["keyv-5"]} @verrou/core@${devDependencies["@verrou/core"]}`;
    const runners = "@keyv/test-suite@2.1.2 vitest@5 @japa/runner@5 @japa/assert@4";
    writeFileSync(join(folder, "package.json"), "{}");
    execSync(`npm install --ignore-scripts --no-audit --no-fund ${libraries} ${runners}`, { cwd: folder });
  }
  await build({
    stdin: { contents: PRODUCT, resolveDir: root },
    outfile: join(folder, "product.mjs"),
    bundle: true,
    format: "esm",
    platform: "node",
    target: "node26",
    external: ["@verrou/core"],
    banner: { js: 'const require = (await import("node:module")).createRequire(import.meta.url);' },
  });
  for (const [name, text] of Object.entries({ "keyv.test.mjs": KEYV, "verrou.japa.mjs": VERROU, "japa.mjs": JAPA }))
    writeFileSync(join(folder, name), text);
});

test.after(() => {
  if (given === undefined) rmSync(folder, { recursive: true, force: true });
});

function outputOf(...args: string[]): string {
  const env = { ...process.env, NO_COLOR: "1" };
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd: folder,
    env,
    encoding: "utf8",
    timeout: HANG_MS,
  });
  assert.is(status, 0, stdout + stderr);
  return stdout;
}

test("@keyv/test-suite, with its iterator tests", () => {
  // That case gives one store to two instances, which the adapter refuses.
  const pattern = "^(?!.*yield values from other namespaces)";
  const output = outputOf(
    "node_modules/vitest/vitest.mjs",
    "run",
    "keyv.test.mjs",
    "-t",
    pattern,
    `--testTimeout=${HANG_MS}`,
  );
  assert.match(output, /Tests +\d+ passed \| 1 skipped/);
});

test("@verrou/core/test_suite", () => {
  assert.match(outputOf("japa.mjs"), /Tests +(\d+) passed \(\1\)/);
});

test.run();
