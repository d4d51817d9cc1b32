// The import rules and the purity of the core. Each rule is shown a planted violation first.
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { brokenImports, deadFiles } from "./import-rules.ts";
import { impurities, runtimeNamesIn } from "./purity.ts";
import { published, readFile, type Source, source } from "./source.ts";

const dependencies = Object.keys(JSON.parse(readFile("package.json")).dependencies);
const imports = suite("the import rules");

function breaks(path: string, specifier: string): boolean {
  return brokenImports(source(path, `import { x } from "${specifier}";`), dependencies).length > 0;
}

imports("are kept", () => {
  assert.equal(
    published.flatMap((one) => brokenImports(one, dependencies)),
    [],
  );
});

imports("goes one way through the core", () => {
  assert.not(breaks("src/kernel/rsm/log.ts", "../paxos/ballot.ts"));
  assert.ok(breaks("src/kernel/paxos/acceptor.ts", "../rsm/log.ts"));
  assert.ok(breaks("src/kernel/protocol/view.ts", "../paxos/ballot.ts"));
  assert.ok(breaks("src/kernel/rsm/log.ts", "../replica/replica.ts"));
  assert.ok(breaks("src/kernel/config/views.ts", "../machine/definitions/define.ts"));
});

imports("keeps the edges apart", () => {
  assert.not(breaks("src/services/locks/client/client.ts", "../../../kernel/client/session.ts"));
  assert.ok(breaks("src/kernel/client/session/session.ts", "../../replica/replica.ts"));
  assert.ok(breaks("src/kernel/replica/replica.ts", "../../testing/simulator/world.ts"));
  assert.ok(breaks("src/kernel/client/session/session.ts", "../../../../transports/memory.ts"));
  assert.ok(breaks("transports/memory.ts", "../src/kernel/replica/replica.ts"));
  assert.not(breaks("src/entry/cluster.ts", "../../transports/memory.ts"));
  assert.not(breaks("src/testing/simulator/world/world.ts", "../../../kernel/replica/replica.ts"));
  assert.ok(breaks("src/testing/simulator/world/world.ts", "../../../../transports/websocket.ts"));
  assert.ok(breaks("src/services/locks/client/client.ts", "../../../../mod.ts"));
  assert.ok(breaks("src/services/locks/client/client.ts", "../../../../test/runtimes.ts"));
  assert.ok(breaks("src/cellar/wine.ts", "../kernel/protocol/view.ts"));
});

imports("lets a folder of src import only from the rows below it", () => {
  assert.not(breaks("src/cli/main.ts", "../entry/open.ts"));
  assert.ok(breaks("src/hosting/setup/replica.ts", "../../testing/clock.ts"));
  assert.ok(breaks("src/entry/open.ts", "../adapters/keyv.ts"));
  assert.ok(breaks("src/testing/simulator/simulate.ts", "../../cli/offline/salvage.ts"));
  assert.ok(breaks("src/services/app/app.ts", "../../../transports/memory.ts"));
});

imports("lets only dependencies in, and sockets only into their transport", () => {
  assert.not(breaks("src/kernel/machine/definitions/define.ts", "valibot"));
  assert.ok(breaks("src/kernel/machine/definitions/define.ts", "typescript"));
  assert.ok(breaks("src/kernel/client/session/session.ts", "ws"));
  assert.not(breaks("transports/websocket/listen.ts", "ws"));
});

imports("sees re-exports, dynamic imports and types, and wants the extension", () => {
  for (const text of [
    'export * from "../rsm/log.ts";',
    'const log = import("../rsm/log.ts");',
    'import type { Log } from "../rsm/log.ts";',
    'type Log = import("../rsm/log.ts").Log;',
    'import { ballot } from "./ballot";',
  ]) {
    assert.is(brokenImports(source("src/kernel/paxos/acceptor.ts", text), dependencies).length, 1, text);
  }
  assert.equal(
    brokenImports(source("src/kernel/paxos/a.ts", '// import "../rsm/log.ts"\nconst s = `import "ws"`;'), []),
    [],
  );
});

imports.run();

const life = suite("dead files");
const exported: string[] = Object.values(JSON.parse(readFile("deno.json")).exports);

/** What `npm run dashboard` bundles. */
const page = "src/hosting/http/dashboard/page/main.ts";

function entries(sources: readonly Source[]): string[] {
  const programs = sources.map(({ path }) => path).filter((path) => /^src\/entry\/[^/]+$/.test(path));
  return [
    ...exported.map((path) => path.replace("./", "")),
    ...programs,
    "transports/websocket/deno.ts",
    "src/hosting/host/viewstamp-thread.ts",
    "src/cli/launch.ts",
    "src/cli/standalone/client.ts",
    "src/cli/standalone/serve.ts",
    page,
  ];
}

life("are none: every file is reached from an entry point", () => {
  assert.equal(deadFiles(published, entries(published)), []);
});

life("are found, also when they import each other", () => {
  const planted = [
    source("mod.ts", 'export { a } from "./src/a.ts";'),
    source("src/a.ts", "export const a = 1;"),
    source("src/b.ts", 'export { c } from "./c.ts";'),
    source("src/c.ts", 'export { b } from "./b.ts";'),
  ];
  assert.equal(deadFiles(planted, entries(planted)), ["src/b.ts", "src/c.ts"]);
});

life.run();

const purity = suite("the core does no I/O");

function impure(text: string): boolean {
  return impurities(source("src/kernel/rsm/primary.ts", text)).length > 0;
}

purity("no clock, timer, randomness, waiting or output in it", () => {
  assert.equal(published.flatMap(impurities), []);
});

purity("a folder that the check does not know is an error", () => {
  assert.is(impurities(source("src/cellar/wine.ts", "const a = 1;")).length, 1);
  for (const path of ["src/kernel/util/a.ts", "src/services/kv/a.ts", "src/services/locks/machine/a.ts"])
    assert.match(impurities(source(path, "Date.now();")).join(), "Date in the core");
});

purity("each of them is reported", () => {
  for (const text of [
    "const now = Date.now();",
    "const now = performance.now();",
    "setTimeout(() => {}, 10);",
    "const die = Math.random();",
    "const id = crypto.randomUUID();",
    "async function wait() {}",
    "const wait = async () => {};",
    "function f(p) { return Promise.resolve(p); }",
    "let p: Promise<void>;",
    'console.log("x");',
    "globalThis.x = 1;",
    "const text = `at ${Date.now()}`;",
    "names.sort((a, b) => a.localeCompare(b));",
    'const { x } = await import("./x.ts");',
  ]) {
    assert.ok(impure(text), text);
  }
});

purity("a date is a value to the codec, and a clock everywhere else", () => {
  const value = "if (x instanceof Date && p === Date.prototype) read((at: number): Date => new Date(at));";
  assert.equal(impurities(source("src/kernel/protocol/codec/values.ts", value)), []);
  assert.is(impurities(source("src/kernel/rsm/log.ts", value)).length, 4);
  for (const text of [
    "Date.now();",
    "new Date();",
    "new Date;",
    "new Date(...[]);",
    "Date();",
    "const clock = Date;",
    "read(Date);",
    "const { now } = Date;",
    'Date["now"]();',
    "type Clock = typeof Date;",
  ]) {
    assert.is(impurities(source("src/kernel/protocol/codec/values.ts", text)).length, 1, text);
    assert.is(impurities(source("src/kernel/rsm/log.ts", text)).length, 1, text);
  }
});

purity("words in comments, strings, keys and members are not", () => {
  for (const text of [
    "// Date.now() would differ\nconst a = 1;",
    '/** @see Promise */ const s = "await Date";',
    "const o = { Date: 1, crypto: 2 }; o.Date; o.performance;",
    "interface Times { performance: number; setTimeout(at: number): void }",
    "const pattern = /Date/;",
  ]) {
    assert.not(impure(text), text);
  }
  const contract = "interface Storage { sync(): Promise<void> }";
  assert.is(impurities(source("src/kernel/protocol/storage.ts", contract)).length, 0);
  assert.is(impurities(source("src/kernel/rsm/log.ts", contract)).length, 1);
  assert.is(impurities(source("src/kernel/protocol/storage.ts", "const p = Promise.resolve();")).length, 1);
  assert.equal(impurities(source("src/kernel/replica/replica.ts", "Date.now();")), []);
});

purity.run();

const runtimes = suite("runtime names");

runtimes("stay in listeners, file storage and entry points", () => {
  assert.equal(published.flatMap(runtimeNamesIn), []);
});

runtimes("are reported elsewhere", () => {
  for (const text of [
    "Deno.exit(1);",
    "const bun = typeof Bun;",
    "process.exit(1);",
    'import { open } from "node:fs";',
    "globalThis; Buffer.from([]);",
  ]) {
    assert.is(runtimeNamesIn(source("src/kernel/client/session/session.ts", text)).length, 1, text);
    assert.is(runtimeNamesIn(source("src/kernel/storage/file.ts", text)).length, 0, text);
  }
  assert.equal(
    runtimeNamesIn(source("src/kernel/client/session/session.ts", "queue.process(); process(1); // Deno")),
    [],
  );
});

runtimes.run();
