// The recipes of docs/guides/frameworks.md on the tarball: their files and their commands, as printed.
// VIEWSTAMP_RECIPE selects sections by a pattern.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { request } from "node:http";
import { connect } from "node:net";
import { delimiter, dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { survivors } from "../gate/process.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { root } from "../runtimes.ts";
import { Project } from "./project.ts";

const WAIT_MS = 120_000;
const project = new Project();
project.installPackage(
  ...["fastify@5", "next@16", "react@19", "react-dom@19", "vite@8", "pm2@7", "valibot@1"],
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
  readFileSync(join(root, "docs/guides/frameworks.md"), "utf8")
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
  if (!new RegExp(process.env["VIEWSTAMP_RECIPE"] ?? "").test(heading)) return;
  test(`${heading}: ${claim}`, async () => {
    for (const name of readdirSync(project.folder))
      if (!installed.includes(name)) rmSync(join(project.folder, name), { recursive: true });
    const { files, commands } = sections.get(heading);
    project.write({ "reopen.mjs": sections.get("Hot reloads").files["reopen.mjs"], ...files });
    output = "";
    try {
      await run(...commands);
      assert.not.match(output, /main thread|earlier worker|ignores edits/);
    } catch (error) {
      throw new Error(`${error.stack}\n${output}`);
    } finally {
      await end("SIGKILL");
    }
  });
}

const sh = (command) => project.run("sh", ["-c", command]);
const printed = (line) => until(line, () => output.includes(line), WAIT_MS);

function start(command, cwd = project.folder) {
  const child = spawn("sh", ["-c", command], { cwd, env: project.env, detached: true });
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk));
  groups.add(child.pid);
}

function signalAll(signal) {
  for (const group of groups) if (survivors(group) > 0) process.kill(-group, signal);
}
process.on("exit", () => signalAll("SIGKILL"));

async function end(signal) {
  signalAll(signal);
  await until(`the end after ${signal}`, () => [...groups].every((group) => survivors(group) === 0), WAIT_MS);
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
async function order() {
  const dial = () => {
    const socket = connect(port, "localhost");
    return once(socket, "connect").then(
      () => socket,
      () => undefined,
    );
  };
  const socket = await until("the server listens", dial, WAIT_MS);
  const options = { method: "POST", createConnection: () => socket, signal: AbortSignal.timeout(WAIT_MS) };
  const [response] = await once(request(`http://localhost:${port}/orders`, options).end(), "response");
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
  return (await until(`${line}`, () => line.exec(output), WAIT_MS))[1];
}

async function assertWorkerIsReplaced(file) {
  edit(file, "mailed", "posted");
  await until("the edit is noticed", async () => (await verb()) === "posted", WAIT_MS);
  assert.equal(await Promise.all(Array.from({ length: 12 }, verb)), Array(12).fill("posted"));
}

async function assertRestarts(command) {
  for (const number of [1, 2]) {
    start(command);
    await assertOrder(number);
    await assertClosesOnSignal();
  }
}

recipe("Fastify", "a signal closes the handle, and the data stays", assertRestarts);

recipe("NestJS", "a signal closes the handle, and the data stays", async (build, serve) => {
  const decorators = { experimentalDecorators: true, emitDecoratorMetadata: true };
  const layout = { module: "nodenext", rootDir: "src", outDir: "dist", types: ["node"] };
  project.write({
    "tsconfig.json": { compilerOptions: { ...decorators, ...layout, strict: true, skipLibCheck: true } },
  });
  sh(build);
  await assertRestarts(serve);
});

recipe("Next.js", "in development, edits reach the worker and the machine", async (dev) => {
  start(dev);
  await assertOrder(1);
  await assertWorkerIsReplaced("lib/app.ts");
  edit("lib/orders.mjs", "return state.count", "return -state.count");
  await until("the edited machine answers", async () => (await order()) < 0, WAIT_MS);
});

recipe("Next.js", "a standalone build has a thread, also far from the project's modules", async (_, build, serve) => {
  const built = sh(build);
  assert.not.match(built, /warning/i, built);
  assert.not(readdirSync(project.folder).includes("data"));
  const { folder } = new Project();
  renameSync(join(project.folder, ".next"), join(folder, ".next"));
  for (const number of [1, 2]) {
    start(serve, folder);
    await until("the node starts without a request", () => readdirSync(folder).includes("data"), WAIT_MS);
    await assertOrder(number);
    await end("SIGTERM");
  }
});

recipe("Vite", "an edit replaces the worker", async (dev) => {
  start(dev);
  await assertOrder(1);
  await assertWorkerIsReplaced("orders.mjs");
});

recipe("node:cluster", "the workers share their orders, also after the node's process is killed", async (serve) => {
  const listening = (count) => until(`${count} workers`, () => output.match(/listens/g)?.length === count, WAIT_MS);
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
    await until("the reload ends", isReloaded, WAIT_MS);
    await until(
      "every order is mailed",
      () => new Set(sh("cat .pm2/logs/*").match(/mailed order \d+/g)).size === number,
      WAIT_MS,
    );
  } finally {
    sh("npx pm2 kill");
    output += sh("cat .pm2/logs/*");
  }
  await assertClosesOnSignal();
});

recipe("Hot reloads", "each edit replaces the worker", async (command) => {
  start(command);
  await printed("mailed order 1");
  for (const [from, to] of [
    ["mailed", "posted"],
    ["posted", "sent"],
  ]) {
    edit("hot.mjs", from, to);
    await printed(`${to} order`);
  }
});

test("every section with commands has a test", () => {
  for (const [heading, { commands }] of sections) assert.is(covered.has(heading), commands.length > 0, heading);
});

test.run();
