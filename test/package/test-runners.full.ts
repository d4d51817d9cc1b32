// `openTest` from the packed tarball under each test runner: with real timers, and with fake ones that are installed
// before or after the import.
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { freePorts } from "../harness/ports.ts";
import { root } from "../runtimes.ts";
import { Project } from "./project.ts";

const project = new Project();
const bin = (name) => join(root, "node_modules/.bin", name);
const RUNNERS = {
  vitest: {
    head: 'import { test, vi } from "vitest";',
    fake: "vi.useFakeTimers()",
    command: [process.execPath, "node_modules/vitest/vitest.mjs", "run", "--testTimeout=30000"],
  },
  jest: {
    head: "jest.setTimeout(30000);",
    fake: "jest.useFakeTimers()",
    load: "require",
    extension: "js",
    command: [process.execPath, "node_modules/jest/bin/jest.js"],
  },
  node: {
    head: 'import { mock, test } from "node:test";',
    fake: "mock.timers.enable()",
    command: [process.execPath, "--test"],
  },
  bun: {
    head: 'import { jest, test } from "bun:test";',
    fake: "jest.useFakeTimers()",
    command: [bin("bun"), "test", "--timeout=30000"],
  },
  deno: {
    head: `import timers from "@sinonjs/fake-timers";
      const test = (name, fn) => Deno.test({ name, fn, sanitizeOps: true, sanitizeResources: true });`,
    fake: 'timers.install({ toFake: ["setTimeout", "clearTimeout", "setImmediate", "Date", "performance"] })',
    command: [bin("deno"), "test", "--allow-read"],
  },
};

const program = ({ head, fake, load = "import" }, timers) => `${head}
  test("an application", async () => {
    const assert = await ${load}("node:assert");
    const { readFile } = await ${load}("node:fs/promises");
    ${timers === "before" ? fake : ""};
    const { openTest } = await ${load}("viewstamp/testing");
    ${timers === "after" ? fake : ""};
    const app = await openTest({ now: new Date("2030-01-01T00:00Z"), handlerWaitMs: 300 });
    const lock = await app.locks.acquire("a");
    const mirror = await app.kv.mirror();
    await app.kv.put({ key: "short", value: new Uint8Array(1), ttlMs: 1000 });
    app.jobs.work("report", async ({ attempt, data }) => {
      await readFile("package.json");
      if (attempt === 1) throw new Error("again");
      await app.kv.increment({ key: "reports", by: data.since.getTime() });
    }, { onError() {} });
    app.jobs.work("hung", () => new Promise(() => {}), { onError() {} });
    await app.jobs.schedule("daily", { queue: "report", data: { since: new Date(1) }, cron: "0 9 * * *", timeZone: "Europe/Berlin" });
    await app.jobs.add("hung", null, { timeLimitMs: 60000, attempts: 1 });
    await app.advance(86400000);
    assert.equal((await app.jobs.counts("hung")).failed, 1);
    await app.advance(29 * 86400000);
    await app.drain();
    lock.assertHeld();
    await app.loseSession();
    assert.ok(lock.signal.aborted);
    const state = mirror.entries().map(({ key, value }) => key + "=" + value).join();
    await app.jobs.add("hung", null);
    await app.advance(0);
    await app.close();

    const { command, defineMachine } = await ${load}("viewstamp");
    const input = (await ${load}("valibot")).any();
    const commands = { stamp: command(input, () => +new Date()), copy: command(input, (_, ms) => +new Date(ms)) };
    const own = await openTest({ machines: [defineMachine({ name: "box", version: 1, init: () => ({}), commands })] });
    const [warnings, globals] = [[], [Date, Date.now, Math.random]];
    console.error = (text) => warnings.push(text);
    assert.equal(await own.machines.box.copy(5), 5);
    const before = await own.machines.box.stamp();
    await own.advance(1000);
    assert.equal(await own.machines.box.stamp(), before + 1000);
    await own.close();
    assert.deepEqual(warnings, []);
    assert.deepEqual([Date, Date.now, Math.random], globals);
    console.log("state:", state, "end");
  });`;

test("the tarball installs beside the runners", () => {
  project.installPackage("vitest@4", "jest@30", "@sinonjs/fake-timers@15", "socket.io@4.8", "socket.io-client@4.8");
});

for (const [name, runner] of Object.entries(RUNNERS)) {
  for (const timers of ["never", "before", "after"]) {
    test(`${name}, with timers faked: ${timers}`, () => {
      const file = `./${name}-${timers}.test.${runner.extension ?? "mjs"}`;
      const [command, ...args] = runner.command;
      project.write({ [file]: program(runner, timers) });
      assert.match(project.run(command, [...args, file]), "state: reports=30 end");
    });
  }
}

test("io.close() awaits a disconnect handler's request under Bun's fake timers", () => {
  const file = "./socket-io.test.mjs";
  project.write({
    [file]: `${RUNNERS.bun.head}
      import { once } from "node:events";
      import { createServer } from "node:http";
      import { Server } from "socket.io";
      import { io as dial } from "socket.io-client";
      import { createAdapter } from "viewstamp/adapters/socket.io";
      import { openTest } from "viewstamp/testing";
      test("a server", async () => {
        const app = await openTest();
        const http = createServer().listen(0, "127.0.0.1");
        await once(http, "listening");
        const io = new Server(http, { adapter: createAdapter(app.kv) });
        let online;
        io.on("connection", (socket) => socket.on("disconnect", async () => (online = await io.fetchSockets())));
        const client = dial("http://127.0.0.1:" + http.address().port, { transports: ["websocket"], reconnection: false });
        await new Promise((resolve) => client.once("connect", resolve));
        jest.useFakeTimers();
        await io.close();
        console.log("online:", online.length);
        await app.close();
      });`,
  });
  const [command, ...args] = RUNNERS.bun.command;
  assert.match(project.run(command, [...args, file]), "online: 0");
});

test("close does not wait for its socket under Sinon's default fakes", async () => {
  const [port] = await freePorts(1);
  // A close that waited for its socket would outlast the limit of `project.run`.
  project.write({
    "sinon.mjs": `import timers from "@sinonjs/fake-timers";
      import { open } from "viewstamp";
      import { connectLocks } from "viewstamp/locks";
      const node = await open({ data: "./sinon-data", listen: "127.0.0.1:${port}" });
      const locks = await connectLocks({ cluster: ["ws://127.0.0.1:${port}"], closeMs: 3_600_000 });
      await locks.acquire("a");
      const clock = timers.install();
      await locks.close();
      clock.uninstall();
      console.log("held:", (await node.locks.query()).held.length);
      await node.close();`,
  });
  assert.match(project.node("sinon.mjs"), "held: 0");
});

test("a node in the caller's thread works under Sinon's default fakes, whenever they are installed", () => {
  project.write({
    "no-thread.mjs": `import timers from "@sinonjs/fake-timers";
      import * as v from "valibot";
      const [when, why] = process.argv.slice(2);
      if (when === "first") timers.install();
      const { command, defineMachine, open } = await import("viewstamp");
      const own = defineMachine({ name: "own", version: 1, init: () => ({}), commands: { run: command(v.any(), () => 1) } });
      if (when === "before") timers.install();
      const app = await open({ data: \`./\${when}-\${why}\`, ...(why === "chosen" ? { thread: false } : { machines: [own] }) });
      if (when === "after") timers.install();
      const { value } = await app.kv.increment({ key: "k" });
      await app.close();
      (await import("node:fs")).writeSync(1, \`counted \${value}\`);`,
  });
  for (const when of ["first", "before", "after"])
    for (const why of ["chosen", "machines"]) assert.match(project.node("no-thread.mjs", when, why), "counted 1");
});

test.run();
