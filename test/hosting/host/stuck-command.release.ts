// The manual's recipe for a command that stops every node, with real processes and the manual's own machine.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { PATIENT_NODE } from "../../harness/patient.ts";
import { until } from "../../harness/until.ts";
import { root } from "../../runtimes.ts";
import { clusterOf, newDirectory } from "./support.ts";

const page = readFileSync(join(root, "docs/operations/recovery.md"), "utf8");
const [, message, recipe] = /## A command stops every node.*?```text\n(.*?) …\n.*?```ts\n(.*?)```/s.exec(page);
const NEW_LINE = /if .* \/\/ the new line/;
const FAULTS = {
  hangs: 'if (perBox <= 0) writeSync(1, "stuck\\n");',
  "exhausts the heap":
    'if (perBox <= 0) for (const all = [writeSync(1, "stuck\\n")]; ; ) all.push(Array(1e5).fill(0.5));',
};

/** A program that makes the calls of its argument, and prints their outcomes. */
function programOf(machine) {
  const folder = newDirectory();
  mkdirSync(folder);
  const source = machine
    .replace('"valibot"', JSON.stringify(import.meta.resolve("valibot")))
    .replace('"viewstamp"', JSON.stringify(pathToFileURL(join(root, "mod.ts"))))
    .replace("MachineError }", "MachineError, open }")
    .replace("export default", "const shop =");
  const main = `
    import { writeSync } from "node:fs";
    const { calls, ...options } = JSON.parse(process.argv[2]);
    const app = await open({ ...options, machines: [shop] });
    for (const input of calls) console.log("outcome", await app.machines.shop.split(input).catch(({ code }) => code));`;
  writeFileSync(join(folder, "main.mjs"), source + main);
  return join(folder, "main.mjs");
}

const children = [];

function start(program, options) {
  const args = ["--max-old-space-size=200", program, JSON.stringify({ ...PATIENT_NODE, calls: [], ...options })];
  const child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "pipe"] });
  const run = { child, output: "", closed: once(child, "close") };
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (bytes) => (run.output += bytes));
  children.push(run);
  return run;
}

async function killAll() {
  for (const { child } of children) child.kill("SIGKILL");
  await Promise.all(children.splice(0).map(({ closed }) => closed));
}

test.after.each(killAll);

for (const [fault, ids] of [
  ["hangs", ["a"]],
  ["exhausts the heap", ["a"]],
  ["hangs", ["a", "b", "c"]],
])
  test(`a start names the command that ${fault} on ${ids.length} nodes, and a handler that refuses it is accepted`, async () => {
    const cluster = ids.length > 1 ? await clusterOf(...ids) : undefined;
    const places = ids.map((id) => ({ id, cluster, data: newDirectory() }));
    const startAll = (program, calls) =>
      places.map((place, at) => start(program, { ...place, ...(at === 0 && { calls }) }));
    const broken = programOf(recipe.replace(NEW_LINE, FAULTS[fault]));
    /** Returns the processes that have met the command. */
    const runUntilStuck = async (calls) => {
      const runs = startAll(broken, calls);
      const stuck = await until("the command runs", () => runs.find(({ output }) => output.includes("stuck\n")));
      if (fault !== "hangs") await stuck.closed;
      await killAll();
      return runs;
    };
    const good = { items: 10, perBox: 5 };
    assert.match((await runUntilStuck([good, { items: 1, perBox: 0 }]))[0].output, "outcome 2");
    const second = await runUntilStuck([good]);
    assert.not(second.some(({ output }) => output.includes("the last start")));

    const naming = new RegExp(message.split("7").map(RegExp.escape).join("(\\d+)"));
    const at = second.findIndex(({ output }) => output.includes("stuck\n"));
    const third = startAll(broken, []);
    const [, seqno] = await until("the name", () => naming.exec(third[at].output));
    await killAll();

    const refusesEntry = recipe
      .replace("perBox }) =>", "perBox }, ctx) =>")
      .replace("if (perBox <= 0)", `if (ctx.viewstamp.seqno === ${seqno})`);
    for (const [machine, boxes] of [
      [fault === "hangs" ? recipe : refusesEntry, 4],
      [recipe, 6],
    ]) {
      const runs = startAll(programOf(machine), [good]);
      assert.is((await until("a reply", () => /outcome (\w+)\n/.exec(runs[0].output)))[1], `${boxes}`);
      await killAll();
      if (boxes === 6) assert.not(runs.some(({ output }) => output.includes("the last start")));
    }
  });

test.run();
