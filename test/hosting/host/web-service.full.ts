// examples/web-service on the tarball and on all runtimes, under load: from one instance to three and ten, and back to
// one.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { buildSync } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret } from "../../../mod.ts";
import { freePorts } from "../../harness/ports.ts";
import { until } from "../../harness/until.ts";
import { within } from "../../harness/within.ts";
import { Project } from "../../package/project.ts";
import { getRuntime, root } from "../../runtimes.ts";
import { clusterOf } from "./support.ts";

const project = new Project();
project.installPackage();
const outfile = join(project.folder, "server.mjs");
buildSync({
  entryPoints: [join(root, "examples/web-service/server.ts")],
  outfile,
  bundle: true,
  format: "esm",
  platform: "node",
  external: ["viewstamp"],
});

const commands = [getRuntime("node").command.slice(0, 1), getRuntime("bun").command, getRuntime("deno").command];
const ids = Array.from({ length: 10 }, (_, index) => `web-${index}`);
const nodes = await clusterOf(...ids.slice(0, 3));
const clustered = {
  VIEWSTAMP_CLUSTER: Object.entries(nodes)
    .map((node) => node.join("="))
    .join(),
  VIEWSTAMP_SECRET: generateSecret(),
};
const serving = new Map();
const acknowledged = [];
const receipts = new Map();
const children = [];
process.on("exit", () => children.map((child) => child.kill("SIGKILL")));

async function start(id, variables = { ...clustered, VIEWSTAMP_ID: id }) {
  const [binary, ...flags] = commands[ids.indexOf(id) % commands.length];
  const [port] = await freePorts(1);
  const env = { ...project.env, PORT: `${port}`, VIEWSTAMP_DATA: id, ...variables };
  const child = spawn(binary, [...flags, outfile], { cwd: project.folder, env, stdio: ["ignore", "pipe", "inherit"] });
  children.push(child);
  const ended = once(child, "close");
  const role = new Promise((resolve) =>
    createInterface(child.stdout).on("line", (line) => {
      const last = line.split(" ").at(-1);
      if (line.startsWith("serving")) resolve(last);
      else receipts.set(last, (receipts.get(last) ?? 0) + 1);
    }),
  );
  assert.is(await within(`${id} serves`, role), id in nodes ? "node" : "client");
  serving.set(id, { child, port, ended });
}

function stop(signal, ...some) {
  return Promise.all(
    some.map(async (id) => {
      const { child, ended } = serving.get(id);
      serving.delete(id);
      child.kill(signal);
      const [code] = await within(`${id} ends`, ended);
      assert.is(code, signal === "SIGTERM" ? 0 : null, `the exit code of ${id}`);
    }),
  );
}

async function ask(method, order) {
  const copy = [...serving.values()][Math.floor(Math.random() * serving.size)];
  if (copy === undefined) return undefined;
  const response = fetch(`http://127.0.0.1:${copy.port}/orders/${order}`, {
    method,
    signal: AbortSignal.timeout(5000),
  });
  return response.then((one) => one.text()).catch(() => undefined);
}

let orders = 0;
let isOver = false;
const load = Array.from({ length: 4 }, async () => {
  for (; !isOver; await sleep(50)) {
    const order = `order-${++orders}`;
    if ((await ask("POST", order)) === "placed") acknowledged.push(order);
  }
});

/** More orders are taken, and every order so far has its receipt. */
async function nothingIsLost() {
  const count = acknowledged.length + 40;
  await until("new orders are taken", () => acknowledged.length >= count);
  const unchecked = [...acknowledged];
  const isConfirmed = async (order) => {
    const state = await ask("GET", order);
    assert.is.not(state, "unknown", `${order} is lost`);
    return state === "confirmed";
  };
  while (unchecked.length > 0)
    await Promise.all(unchecked.splice(0, 32).map((order) => until(`${order} is confirmed`, () => isConfirmed(order))));
}

async function allNodesAreMembers() {
  for (const url of Object.values(nodes))
    await until(`${url} is ready`, async () => (await fetch(`${url.replace("ws", "http")}/readyz`)).ok);
}

test("one instance, replaced by an overlapping deploy", async () => {
  await start("web-1", {});
  await nothingIsLost();
  const next = start("web-1", {});
  await nothingIsLost();
  await Promise.all([stop("SIGTERM", "web-1"), next]);
  await nothingIsLost();
});

test("three instances, the empty ones first", async () => {
  await Promise.all([start("web-0"), start("web-2")]);
  await stop("SIGTERM", "web-1");
  await start("web-1");
  await allNodesAreMembers();
  await nothingIsLost();
});

test("ten instances, all stopped at once, run no job twice", async () => {
  await Promise.all(ids.slice(3).map((id) => start(id)));
  await nothingIsLost();
  await stop("SIGTERM", ...ids);
  await Promise.all(ids.map((id) => start(id)));
  await nothingIsLost();
  assert.equal(
    [...receipts].filter(([, count]) => count > 1),
    [],
  );
});

test("each node is killed in turn, with a client", async () => {
  for (let index = 0; index < 3; index++) {
    await allNodesAreMembers();
    await stop("SIGKILL", ids[index], ids[index + 3]);
    await nothingIsLost();
    await Promise.all([start(ids[index]), start(ids[index + 3])]);
  }
});

test("down to three instances, which are all killed", async () => {
  await stop("SIGTERM", ...ids.slice(3));
  await nothingIsLost();
  await stop("SIGKILL", ...ids.slice(0, 3));
  await Promise.all(ids.slice(0, 3).map((id) => start(id)));
  await nothingIsLost();
});

test("back to one instance, by recovering a member", async () => {
  await allNodesAreMembers();
  await stop("SIGTERM", ...ids.slice(0, 3));
  const recover = ["node_modules/viewstamp/dist/entry/cli.js", "recover"];
  const report = (id) =>
    JSON.parse(spawnSync(process.execPath, [...recover, id, "--json"], { cwd: project.folder }).stdout);
  const [id] = Object.keys(nodes)
    .map(report)
    .sort((a, b) => b.vid - a.vid)[0].members;
  project.node(...recover, id, "--force");
  await start(id, {});
  await nothingIsLost();
  await stop("SIGKILL", id);
  await start(id, {});
  await nothingIsLost();
});

test.after(async () => {
  isOver = true;
  for (const child of children) child.kill("SIGKILL");
  await Promise.all(load);
  console.log(`\n${acknowledged.length} of ${orders} orders were acknowledged`);
});

test.run();
