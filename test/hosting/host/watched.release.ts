// A developer edits a machine while `node --watch` or `bun --watch` runs the program.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { transformSync } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { verify } from "../../../src/cli/offline/verification.ts";
import { fileDisk } from "../../../src/kernel/storage/file/disk.ts";
import { runAsync } from "../../../src/kernel/storage/steps.ts";
import { condition, needing } from "../../harness/needs.ts";
import { PATIENT_NODE } from "../../harness/patient.ts";
import { until } from "../../harness/until.ts";
import { findRuntime, root } from "../../runtimes.ts";
import { newDirectory } from "./support.ts";

const IDLE = `
  await Promise.all(Array.from({ length: 50 }, (_, n) => app.kv.put({ key: "k" + n, value: new Uint8Array(100_000) })));
  await app.machines.shop.order();
  await app.machines.shop.remind();
  while ((await app.machines.shop.prices()).length < before.length + 2);
  setInterval(() => {}, 1000);`;
const BUSY = `
  await app.machines.shop.order();
  const orders = setInterval(() => app.machines.shop.order(), 5);`;
const CLOSES = `process.once("SIGTERM", () => (clearInterval(orders), app.close().then(() => process.exit())));`;

const programOf = (data, cents, work) => `
  import * as v from ${JSON.stringify(import.meta.resolve("valibot"))};
  import { command, defineMachine, open, query, Table } from ${JSON.stringify(pathToFileURL(join(root, "mod.ts")))};
  const byCents = (row) => [row.cents];
  const shop = defineMachine({
    name: "shop",
    version: 1,
    init: () => ({ rows: new Table(), dueAt: 0 }),
    indexes: { rows: { byCents } },
    commands: {
      order: command(v.undefined(), ({ rows }) => rows.set(rows.size, { cents: ${cents} }) && ${cents}),
      remind: command(v.undefined(), (state, _, ctx) => void (state.dueAt = ctx.now + 600)),
    },
    deadline: ({ dueAt }) => dueAt || undefined,
    tick(state, ctx) {
      if (state.dueAt === 0 || state.dueAt > ctx.now) return;
      state.rows.set(state.rows.size, { cents: ${cents} });
      state.dueAt = 0;
    },
    queries: { prices: query(v.undefined(), ({ rows }) => [...rows.values()].map((row) => row.cents)) },
  });
  const options = ${JSON.stringify({ data, ...PATIENT_NODE })};
  const app = await open({ ...options, machines: [shop] }).catch(({ code }) => {
    console.log("ready", JSON.stringify({ code }));
    process.exit();
  });
  const before = await app.machines.shop.prices();
  ${work}
  console.log("ready", JSON.stringify({ prices: [...new Set(before)], applied: (await app.node.status()).applied }));`;

let stop = async () => {};
test.after.each(() => stop());

/** Returns a function that saves a new program, and resolves to what that has found at its start. */
function watched(binary = process.execPath) {
  const [folder, data] = [newDirectory(), newDirectory()];
  mkdirSync(folder);
  const file = join(folder, "main.mjs");
  let output: string | undefined;
  const save = async (source) => {
    writeFileSync(file, source);
    if (output === undefined) {
      const child = spawn(binary, ["--watch", file], { stdio: ["ignore", "pipe", "inherit"] });
      child.stdout.on("data", (bytes) => (output += bytes));
      stop = async () => void (await Promise.all([once(child, "close"), child.kill()]));
    }
    output = "";
    return JSON.parse((await until("the program is ready", () => /ready (.*)\n/.exec(output)))[1]);
  };
  return { data, save };
}

async function editsIdleProgram(binary?: string) {
  const { data, save } = watched(binary);
  for (const [cents, prices] of [
    [1, []],
    [2, [1]],
    [3, [1, 2]],
  ]) {
    const found = await save(programOf(data, cents, IDLE));
    assert.equal(found.prices, prices, found.code);
    const saved = () => runAsync(verify(fileDisk(data), () => {})).catch(() => undefined);
    await until("the program is idle", async () => (await saved())?.summary?.snapshot?.at.seqno >= found.applied);
  }
}

test("an idle program with a large state and a tick takes each edit", () => editsIdleProgram());

const bun = findRuntime("bun");
needing(test, condition("Bun", bun !== undefined))("an idle program takes each edit under bun --watch too", () =>
  editsIdleProgram(bun!.command[0]),
);

test("a busy program that closes on SIGTERM takes each edit", async () => {
  const { data, save } = watched();
  for (const [cents, prices] of [
    [1, []],
    [2, [1]],
    [3, [1, 2]],
  ]) {
    const found = await save(programOf(data, cents, BUSY + CLOSES));
    assert.equal(found.prices, prices, found.code);
  }
});

test("a busy program that is killed starts again with minified code", async () => {
  const { data, save } = watched();
  const source = programOf(data, 1, BUSY);
  await save(source);
  assert.equal((await save(transformSync(source, { minify: true, format: "esm" }).code)).prices, [1]);
});

test.run();
