// The recipes of docs/recipes/frameworks.md on the tarball: their files and their commands, as printed.
// VIEWSTAMP_RECIPE selects tests by a pattern.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { request } from "node:http";
import { connect } from "node:net";
import { delimiter, dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { finished } from "node:stream/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { survivors } from "../gate/process.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { root } from "../runtimes.ts";
import { Project } from "./project.ts";

const project = new Project();
project.installPackage(
  ...[
    "fastify@5",
    "next@16",
    "react@19",
    "react-dom@19",
    "vite@8",
    "pm2@7",
    "valibot@1",
    "hono@5",
    "@hono/node-server@2",
  ],
  ...["@nestjs/common@12", "@nestjs/core@12", "@nestjs/platform-express@12", "reflect-metadata", "rxjs"],
  ...["typescript@6", "@types/node@20", "@types/react@19"],
);
const installed = readdirSync(project.folder);
const [port] = await freePorts(1);
Object.assign(project.env, {
  PORT: `${port}`,
  HOSTNAME: "localhost",
  PATH: [dirname(process.execPath), join(root, "node_modules/.bin"), process.env.PATH].join(delimiter),
  PM2_HOME: join(project.folder, ".pm2"),
  // The rest switches off telemetry and update checks. Next.js skips its check if it is asked for while CI is set.
  __NEXT_AGENT_UPGRADE: "security",
  PM2_DISCRETE_MODE: "true",
  PM2_DISABLE_VERSION_CHECK: "true",
  PM2_NO_INTERACTION: "true",
  DO_NOT_TRACK: "1",
  npm_config_update_notifier: "false",
  npm_config_offline: "true",
});

const sections = new Map(
  readFileSync(join(root, "docs/recipes/frameworks.md"), "utf8")
    .split(/^## /m)
    .slice(1)
    .map((section) => {
      const files = [...section.matchAll(/^```\w+\n(\/\/ (\S+)\n.*?)^```$/gms)].map(([, code, name]) => [name, code]);
      const commands = [...section.matchAll(/^```sh\n(.*?)\n```$/gms)].flatMap(([, lines]) => lines.split("\n"));
      return [section.split("\n")[0], { files: Object.fromEntries(files), commands }];
    }),
);

const covered = new Set();
const groups = new Set<number>();
let output = "";

function recipe(heading, claim, run) {
  covered.add(heading);
  if (!new RegExp(process.env["VIEWSTAMP_RECIPE"] ?? "").test(`${heading}: ${claim}`)) return;
  test(`${heading}: ${claim}`, async () => {
    for (const name of readdirSync(project.folder))
      if (!installed.includes(name)) rmSync(join(project.folder, name), { recursive: true });
    const { files, commands } = sections.get(heading);
    project.write(files);
    output = "";
    try {
      await run(...commands);
      assert.not.match(output, /main thread|earlier worker|ignores edits|exitOnStop/);
    } catch (error) {
      throw new Error(`${error.stack}\n${output}`);
    } finally {
      await end("SIGKILL");
    }
  });
}

const sh = (command) => project.run("sh", ["-c", command]);
const printed = (line) => until(line, () => output.includes(line));

function start(command, cwd = project.folder) {
  const child = spawn("sh", ["-c", command], { cwd, env: project.env, detached: true });
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk));
  groups.add(child.pid);
  return child;
}

function signalAll(signal) {
  for (const group of groups) if (survivors(group) > 0) process.kill(-group, signal);
}
process.on("exit", () => signalAll("SIGKILL"));

async function end(signal) {
  signalAll(signal);
  await until(`the end after ${signal}`, () => [...groups].every((group) => survivors(group) === 0));
  groups.clear();
}

async function assertClosesOnSignal() {
  await end("SIGTERM");
  assert.not.match(readdirSync(join(project.folder, "data")).join(), "lock-");
}

function edit(name, from, to) {
  const before = readFileSync(join(project.folder, name), "utf8");
  assert.match(before, from);
  project.write({ [name]: before.replace(from, to) });
}

/** Waits for the port, and then asks exactly once, on a connection of its own. */
async function ask(method, path) {
  const dial = () => {
    const socket = connect(port, "localhost");
    return once(socket, "connect").then(
      () => socket,
      () => undefined,
    );
  };
  const socket = await until("the server listens", dial);
  const options = { method, headers: { connection: "keep-alive" }, createConnection: () => socket };
  const asking = request(`http://localhost:${port}${path}`, options).end();
  return (await within(`the answer to ${path}`, once(asking, "response")))[0];
}

/** An open stream of events, as a browser's tab has it. */
async function openTab() {
  const response = await ask("GET", "/events");
  // NestJS writes the header itself, with further directives.
  for (const directive of ["no-store", "no-transform"]) assert.match(response.headers["cache-control"], directive);
  assert.is(response.headers["x-accel-buffering"], "no");
  let heard = "";
  response.on("data", (chunk) => (heard += chunk));
  const ended = finished(response).then(
    () => "ended",
    () => "cut off",
  );
  return { ended, hears: (line) => until(`the event ${line}`, () => heard.includes(`data: ${line}\n`)) };
}

async function order() {
  const response = await ask("POST", "/orders");
  const body = await text(response);
  assert.ok(response.statusCode < 300, body);
  return JSON.parse(body).order;
}

async function assertOrder(number) {
  assert.is(await order(), number);
  await printed(`mailed order ${number}\n`);
}

/** Places an order, and gives the first word of what its worker prints. */
async function verb() {
  const line = new RegExp(`(\\w+) order ${await order()}\n`);
  return (await until(`${line}`, () => line.exec(output)))[1];
}

async function assertWorkerIsReplaced(file) {
  edit(file, "mailed", "posted");
  await until("the edit is noticed", async () => (await verb()) === "posted");
  assert.equal(await Promise.all(Array.from({ length: 12 }, verb)), Array(12).fill("posted"));
}

async function assertRestarts(command) {
  for (const number of [1, 2]) {
    start(command);
    await assertOrder(number);
    await assertClosesOnSignal();
  }
}

/** The first request makes Vite load the module that calls `open`. */
async function assertExitsWithoutItsDirectory(command) {
  const hold = `await (await import("viewstamp")).open({ data: "./data" }); console.log("holding");`;
  project.write({ "hold.mjs": hold });
  start("node hold.mjs");
  await printed("holding");
  const exited = once(start(`VIEWSTAMP_DATA_WAIT_MS=100 ${command}`), "close");
  const knock = setInterval(() => fetch(`http://localhost:${port}/orders`, { method: "POST" }).catch(() => {}), 500);
  const [code] = await within("the exit", exited).finally(() => clearInterval(knock));
  assert.is(code, 1);
  assert.match(output, /Error.*is in use by process/);
}

/**
 * A request that is answered only after SIGTERM, directly after a burst of publishes that it does not await. It holds
 * up the mail's job until the handle closes.
 */
const BUSY_ROUTE = `
  web.post("/busy", async (c) => {
    const lock = await app.locks.acquire("mailer");
    const { id } = await app.jobs.add("mail", "late", { id: "late", attempts: 1 });
    while ((await app.jobs.get("mail", id)).state !== "running");
    console.log("busy");
    await new Promise((resolve) => process.once("SIGTERM", () => setTimeout(resolve, 100)));
    let published = 0;
    for (let n = 0; n < 500; n++) channels.publish("burst", "x".repeat(1000)).then(() => published++);
    void (async () => {
      // Only a handle that has begun to close refuses a new worker.
      const isServing = async () => await app.jobs.work("idle", () => {}).close().then(() => app.kv.get("idle")).then(() => true);
      while (await isServing().catch(() => false));
      console.log(published + " published before the close");
      await lock.release();
    })();
    return c.text("answered");
  });
  return { web,`;

for (const [index, runtime] of ["Deno", "Bun", "bun --hot", "Node"].entries())
  recipe(
    "Hono",
    `on ${runtime}, a request, a job and a burst finish after SIGTERM, with a stream open`,
    async (...commands) => {
      edit("service.mjs", "  return { web,", BUSY_ROUTE);
      const service = start(`exec ${commands[index]}`);
      const tab = await openTab();
      await assertOrder(1);
      await tab.hears("mailed order 1");
      const busy = ask("POST", "/busy");
      await printed("busy\n");
      const exited = once(service, "close");
      service.kill("SIGTERM");
      assert.is(await text(await busy), "answered");
      assert.equal(await within("the exit", exited), [0, null]);
      assert.is(await tab.ended, "ended");
      assert.match(output, "500 published before the close");
      const check = `const app = await (await import("viewstamp")).open({ data: "./data" });
      console.log((await app.jobs.get("mail", "late")).state);
      await app.close();`;
      assert.is(project.node("--input-type=module", "--eval", check), "done\n");
    },
  );

recipe(
  "Hono",
  "ten saves under bun --hot leave one worker, one set of listeners, and a tab that hears",
  async (_, __, hot) => {
    const report = `
    subscribed.then(async () => {
      let workers;
      while (!workers) workers = (await app.jobs.queues()).find(({ name }) => name === "mail")?.workers;
      console.log(\`save 0: \${workers} \${process.listenerCount("SIGTERM")} \${process.listenerCount("SIGINT")}\`);
    });
    return { web,`;
    edit("service.mjs", "  return { web,", report);
    start(hot);
    const tab = await openTab();
    for (let save = 1; save <= 10; save++) {
      edit("service.mjs", /(mailed|v\d+) order(.*)save \d+/s, `v${save} order$2save ${save}`);
      await printed(`save ${save}: 1 1 1\n`);
      await tab.hears(`v${save} order ${await order()}`);
    }
    assert.equal(await Promise.all(Array.from({ length: 12 }, verb)), Array(12).fill("v10"));
    assert.not.match(output, /error/i);
    await assertClosesOnSignal();
  },
);

recipe("Hono", "a copy that still waits for the others exits with 0 on SIGTERM", async (deno, bun, _, node) => {
  const cluster = (await freePorts(3)).map((one, index) => `${"abc"[index]}=ws://127.0.0.1:${one}`);
  for (const command of [deno, bun, node]) {
    const service = start(`VIEWSTAMP_ID=a VIEWSTAMP_CLUSTER=${cluster} exec ${command}`);
    (await ask("GET", "/")).destroy();
    service.kill("SIGTERM");
    assert.equal(await within("the exit", once(service, "close")), [0, null]);
  }
});

for (const command of ["deno run -A --watch deno.mjs", "bun --watch bun.mjs", "node --watch node.mjs"])
  recipe("Hono", `${command} goes on after an edit, and ends on Ctrl-C`, async () => {
    start(command);
    await assertOrder(1);
    edit("service.mjs", /mailed(.*) {2}return \{ web,/s, 'posted$1  console.log("restarted");\n  return { web,');
    await printed("restarted");
    assert.is(await verb(), "posted");
    await end("SIGINT");
  });

const EXITS = "the server logs the error and exits if open fails";
for (const [heading, index] of [
  ["Hono", 0],
  ["Hono", 1],
  ["Hono", 3],
  ["Fastify", 0],
  ["Vite", 0],
])
  recipe(heading, `${EXITS}, with command ${index + 1}`, (...commands) =>
    assertExitsWithoutItsDirectory(commands[index]),
  );

recipe("Next.js", EXITS, (_, build, serve) => {
  sh(build);
  return assertExitsWithoutItsDirectory(serve);
});

recipe("Fastify", "a signal closes the handle, and the data stays", assertRestarts);

for (const heading of ["Fastify", "node:cluster"])
  recipe(heading, "a kept-alive connection that is busy at SIGTERM does not hold up the exit", async (serve) => {
    const stall = `await new Promise((resolve) => {
      process.once("SIGTERM", () => setTimeout(resolve, 100));
      console.log("busy");
    });`;
    edit("server.mjs", "const { value: order }", `${stall} $&`);
    const service = start(`exec ${serve}`);
    const ordered = order();
    await printed("busy\n");
    const exited = once(service, "close");
    service.kill("SIGTERM");
    assert.is(await ordered, 1);
    assert.equal(await within("the exit", exited), [0, null]);
    assert.not.match(output, "still runs");
  });

function compile(build) {
  const decorators = { experimentalDecorators: true, emitDecoratorMetadata: true };
  const layout = { module: "nodenext", rootDir: "src", outDir: "dist", types: ["node"] };
  project.write({
    "tsconfig.json": { compilerOptions: { ...decorators, ...layout, strict: true, skipLibCheck: true } },
  });
  sh(build);
}

recipe("NestJS", EXITS, (build, serve) => {
  compile(build);
  return assertExitsWithoutItsDirectory(serve);
});

recipe("NestJS", "a signal closes the handle, also with a stream open, and the data stays", async (build, serve) => {
  compile(build);
  await assertRestarts(serve);
  start(serve);
  const tab = await openTab();
  await assertOrder(3);
  await tab.hears("3 orders");
  await assertClosesOnSignal();
  assert.is(await tab.ended, "ended");
});

recipe("Next.js", "in development, edits reach the worker and the machine", async (dev) => {
  start(dev);
  await assertOrder(1);
  await assertWorkerIsReplaced("lib/app.ts");
  edit("lib/orders.mjs", "return state.count", "return -state.count");
  await until("the edited machine answers", async () => (await order()) < 0);
});

recipe("Next.js", "a standalone build has a thread, also far from the project's modules", async (_, build, serve) => {
  const built = sh(build);
  assert.not.match(built, /warning/i, built);
  assert.not(readdirSync(project.folder).includes("data"));
  const { folder } = new Project();
  renameSync(join(project.folder, ".next"), join(folder, ".next"));
  for (const number of [1, 2]) {
    start(serve, folder);
    await until("the node starts without a request", () => readdirSync(folder).includes("data"));
    await assertOrder(number);
    await end("SIGTERM");
  }
});

recipe("Vite", "an edit replaces the worker", async (dev) => {
  start(dev);
  // Vite first listens for a moment, to see whether the port is free.
  await printed("ready in");
  await assertOrder(1);
  await assertWorkerIsReplaced("orders.mjs");
});

recipe("node:cluster", "the workers share their orders, also after the node's process is killed", async (serve) => {
  const listening = (count) => until(`${count} workers`, () => output.match(/listens/g)?.length === count);
  start(serve);
  await listening(2);
  for (const number of [1, 2, 3]) await assertOrder(number);
  process.kill(Number(/process (\d+) listens as a node/.exec(output)[1]), "SIGKILL");
  await listening(3);
  for (const number of [4, 5, 6]) await assertOrder(number);
  await assertClosesOnSignal();
});

recipe("pm2", "the instances share their orders, also during a reload", async (serve, reload) => {
  project.write({ "server.mjs": sections.get("node:cluster").files["server.mjs"] });
  try {
    sh(serve);
    let number = 1;
    assert.is(await order(), number);
    start(`${reload} && echo reloaded`);
    const isReloaded = async () => {
      assert.is(await order(), ++number);
      return output.includes("reloaded");
    };
    await until("the reload ends", isReloaded);
    await until(
      "every order is mailed",
      () => new Set(sh("cat .pm2/logs/*").match(/mailed order \d+/g)).size === number,
    );
  } finally {
    sh("npx pm2 kill");
    output += sh("cat .pm2/logs/*");
  }
  await assertClosesOnSignal();
});

test("every section with commands has a test", () => {
  for (const [heading, { commands }] of sections) assert.is(covered.has(heading), commands.length > 0, heading);
});

test.run();
