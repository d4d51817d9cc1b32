// The packed tarball under the tools that users build and test with. The tools are installed into a temporary folder.
import { readFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { root } from "../runtimes.ts";
import { Project } from "./project.ts";

const project = new Project();
const { exports } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
const TOOLS = [
  "@opentelemetry/api@1",
  "socket.io-adapter@2",
  "@vercel/nft@1",
  "next@16",
  "react@19",
  "react-dom@19",
  "esbuild@0.28",
  "jest@30",
  "vitest@5",
  "vite@8",
  "typescript@5",
  "miniflare@5",
  "@edge-runtime/vm@5",
];
/** Longer than 48 bytes, from where `ws` would mask a frame with `bufferutil`. */
const NAME = JSON.stringify("checkout/customer-".padEnd(80, "0"));
let cluster = "";
let stopNode = () => {};

/** An expression that takes a lock and resolves to "granted". */
const takeLock = () => `(async () => {
  const locks = await connectLocks({ cluster: ${cluster} });
  try { return await locks.request(${NAME}, () => "granted"); } finally { await locks.close(); }
})()`;

function freePort(): Promise<number> {
  const server = createServer();
  return new Promise((resolve) =>
    server.listen(0, "127.0.0.1", () => {
      const { port } = server.address() as { port: number };
      server.close(() => resolve(port));
    }),
  );
}

function bundle(entry: string, outfile: string, options: object): void {
  const all = JSON.stringify({ entryPoints: [entry], outfile, bundle: true, ...options });
  project.node("-e", `require("esbuild").buildSync(${all})`);
}

test("the tarball installs beside the tools, and its program serves", async () => {
  assert.not.match(project.installPackage("--loglevel=warn"), /npm warn/);
  project.install(...TOOLS);
  const address = `a=ws://127.0.0.1:${await freePort()}`;
  const serve = ["serve", "--id", "a", "--cluster", address, "--data", "data", "--origins", "*", "--json"];
  const node = await project.start(["node_modules/viewstamp/dist/entry/cli.js", ...serve], /"(ws:[^"]+:[1-9]\d*)"/);
  cluster = JSON.stringify([node.match[1]]);
  stopNode = node.stop;
  assert.match(cluster, "127.0.0.1");
});

test("esbuild bundles for Node take a lock, as an ES module and as CommonJS", () => {
  project.write({
    "imports.js": `import { connectLocks } from "viewstamp/locks"; ${takeLock()}.then(console.log);`,
    "requires.js": `const { connectLocks } = require("viewstamp/locks"); ${takeLock()}.then(console.log);`,
  });
  for (const entry of ["imports.js", "requires.js"]) {
    for (const [format, outfile] of Object.entries({ esm: "out.mjs", cjs: "out.cjs" })) {
      bundle(entry, outfile, { platform: "node", format, minify: true });
      assert.is(project.node(outfile), "granted\n", `${entry} as ${format}`);
    }
  }
});

test("a program that is deployed with only its traced files has the node's thread", () => {
  const body = `open({ data: "data", listen: 0, observer() {} }).then(async (app) => {
    console.log((await app.node.status()).thread);
    await app.close();
  });`;
  const programs = {
    "traced.cjs": `const { open } = require("viewstamp"); ${body}`,
    "traced.mjs": `import { open } from "viewstamp"; ${body}`,
  };
  project.write(programs);
  const copy = `const [, name, to] = process.argv;
    require("@vercel/nft").nodeFileTrace([name]).then(({ fileList }) => {
      for (const file of fileList) fs.cpSync(file, path.join(to, file));
    });`;
  for (const name of Object.keys(programs)) {
    const deployed = new Project();
    project.node("-e", copy, name, deployed.folder);
    assert.is(deployed.node(name), "own thread\n", name);
  }
});

/** Tests for Jest and Vitest. `load` names their way to load a module, `fakes` their object that fakes timers. */
const fakeTimerTests = (fakes: string, load: string, isBeforeImport: boolean) => `
  const use = async () => {
    ${isBeforeImport ? `${fakes}.useFakeTimers();` : ""}
    const modules = { ...(await ${load}("viewstamp")), ...(await ${load}("viewstamp/locks")), ...(await ${load}("viewstamp/kv")) };
    ${isBeforeImport ? "" : `${fakes}.useFakeTimers();`}
    return modules;
  };
  test("a free lock is granted", async () => {
    const { connectLocks } = await use();
    expect(await ${takeLock()}).toBe("granted");
  }, 30000);
  test("a lock survives a jump of the fake clock", async () => {
    const { connectLocks } = await use();
    const locks = await connectLocks({ cluster: ${cluster} });
    await locks.request("jump", (lock) => {
      ${fakes}.advanceTimersByTime(3600000);
      lock.assertHeld();
    });
    await locks.close();
  }, 30000);
  test("a cluster in this process stores data from another realm", async () => {
    const { startCluster, kv } = await use();
    const { runInNewContext } = await ${load}("node:vm");
    const cluster = await startCluster({ nodes: 3, machine: kv });
    const client = await cluster.connect();
    await client.put(runInNewContext('({ key: "k", value: new Uint8Array([7]) })'));
    expect([...(await client.get("k")).value]).toEqual([7]);
    await cluster.close();
  }, 30000);`;

test("Jest without configuration passes under fake timers, installed before or after the import", () => {
  project.write({
    "jest/before.test.js": fakeTimerTests("jest", "require", true),
    "jest/after.test.js": fakeTimerTests("jest", "require", false),
    "jest/files.test.js": `
      const { startReplica } = require("viewstamp");
      const { connectLocks, locks } = require("viewstamp/locks");
      const { fileStorage } = require("viewstamp/storage/file");
      test("a node with files and WebSockets runs, and runs again on its data", async () => {
        for (let run = 0; run < 2; run++) {
          const storage = fileStorage("jest-data");
          const node = await startReplica({ id: "a", cluster: { a: "ws://127.0.0.1:0" }, machine: locks, storage });
          const client = await connectLocks({ cluster: [node.url] });
          expect(await client.request("a", () => "granted")).toBe("granted");
          await client.close();
          await node.stop();
        }
      }, 30000);`,
  });
  assert.match(project.node("node_modules/jest/bin/jest.js", "--runInBand", "--rootDir=jest"), "7 passed, 7 total");
});

test("Vitest passes under fake timers, installed before or after the import", () => {
  const head = 'import { expect, test, vi } from "vitest";';
  project.write({
    "vitest/before.test.mjs": head + fakeTimerTests("vi", "import", true),
    "vitest/after.test.mjs": head + fakeTimerTests("vi", "import", false),
  });
  assert.match(project.node("node_modules/vitest/vitest.mjs", "run", "--dir", "vitest"), "6 passed (6)");
});

test("TypeScript finds the types of every entry point in each module mode", () => {
  const paths = Object.keys(exports).filter((path) => path !== "./package.json");
  const source = `${paths.map((path, index) => `export * as m${index} from "viewstamp${path.slice(1)}";`).join("\n")}
    import { connectLocks } from "viewstamp/locks";
    // @ts-expect-error the types are not \`any\`
    export const wrong: number = connectLocks;
    ${takeLock()}.then((result: string) => console.log(result));`;
  const modes = [
    ["commonjs", "node10", "main.ts", "main.js"],
    ["node16", "node16", "main.cts", "main.cjs"],
    ["nodenext", "nodenext", "main.mts", "main.mjs"],
    ["esnext", "bundler", "main.mts", "main.mjs"],
  ];
  for (const [module, moduleResolution, file, output] of modes) {
    const compilerOptions = { module, moduleResolution, target: "es2022", strict: true, types: [] };
    project.write({ [`ts/${file}`]: source, "ts/tsconfig.json": { compilerOptions, files: [file] } });
    project.node("node_modules/typescript/bin/tsc", "-p", "ts");
    assert.is(project.node(`ts/${output}`), "granted\n", module);
  }
});

test("workerd with a 2025-01-01 date, and Vercel's edge runtime, load the client and take a lock", () => {
  const head = 'import { connectLocks } from "viewstamp/locks";';
  project.write({
    "worker.js": `${head} export default { fetch: async () => new Response(await ${takeLock()}) };`,
    "workerd.mjs": `import { convertV4MiniflareOptions, Miniflare } from "miniflare";
      const options = { modules: true, scriptPath: "worker.out.js", compatibilityDate: "2025-01-01", cf: false };
      const worker = new Miniflare(convertV4MiniflareOptions(options));
      for (let request = 0; request < 2; request++) console.log(await (await worker.dispatchFetch("http://localhost/")).text());
      await worker.dispose();`,
    "edge.js": `${head} globalThis.run = () => ${takeLock()};`,
    "edge.mjs": `import { readFileSync } from "node:fs"; import { EdgeVM } from "@edge-runtime/vm";
      const vm = new EdgeVM();
      vm.evaluate(readFileSync("edge.out.js", "utf8"));
      console.log(await vm.evaluate("run()"));`,
  });
  bundle("worker.js", "worker.out.js", { format: "esm", conditions: ["workerd", "worker", "browser"] });
  assert.is(project.node("workerd.mjs"), "granted\ngranted\n");
  bundle("edge.js", "edge.out.js", {});
  assert.match(project.node("edge.mjs"), /^granted$/m);
});

test("a Next.js production build takes a lock in a Node route and in an edge route", async () => {
  const route = `import { connectLocks } from "viewstamp/locks";
    export const dynamic = "force-dynamic";
    export const GET = async () => new Response(await ${takeLock()});`;
  project.write({ "app/node/route.js": route, "app/edge/route.js": `${route} export const runtime = "edge";` });
  assert.not.match(project.node("node_modules/next/dist/bin/next", "build"), /with warnings/);
  const port = String(await freePort());
  const server = await project.start(
    ["node_modules/next/dist/bin/next", "start", "-H", "127.0.0.1", "-p", port],
    /Ready/,
  );
  try {
    for (const path of ["node", "edge"])
      assert.is(await (await fetch(`http://127.0.0.1:${port}/${path}`)).text(), "granted", path);
  } finally {
    server.stop();
  }
});

test("Bun 1.3.14 takes a lock, and refuses to be a node with the version needed", () => {
  project.install("bun@1.3.14");
  project.write({
    "bun.mjs": `import { memoryStorage, startReplica } from "viewstamp"; import { connectLocks, locks } from "viewstamp/locks";
      console.log(await ${takeLock()});
      await startReplica({ id: "a", cluster: { a: "ws://127.0.0.1:0" }, machine: locks, storage: memoryStorage() })
        .then((node) => node.stop(), (error) => console.log(error.message));`,
  });
  const output = project.run(join(project.folder, "node_modules/.bin/bun"), ["bun.mjs"]);
  assert.match(output, /^granted\nBun 1\.3\.14 cannot run a node.*Bun 1\.4\.4 or later/);
});

test.after(() => stopNode());

test.run();
