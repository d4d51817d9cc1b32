// What an application sees when it deletes old versions of its machine, or holds a new one.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine } from "../../../mod.ts";
import { nodeAnswer, reportOf } from "../../../src/services/app/cluster-report.ts";
import { rejection } from "../../harness/rejection.ts";
import { samplesIn } from "../../house/samples.ts";
import { root } from "../../runtimes.ts";
import { closeAll, newDirectory, opened } from "./support.ts";

const manual = readFileSync(join(root, "docs/reference/machines.md"), "utf8");

function printedUnder(heading, previous = undefined) {
  const [{ code }] = samplesIn("machines.md", manual.slice(manual.indexOf(`## ${heading}`)));
  const body = code.replace(/^import .*|^export /gm, "");
  return new Function("v", "command", "defineMachine", "previous", `${body}; return counter`)(
    v,
    command,
    defineMachine,
    previous,
  );
}

const add = command(v.number(), (state: { count: number }, by) => (state.count += by));
const v1 = defineMachine({ name: "counter", version: 1, init: () => ({ count: 0 }), commands: { add } });
const lowestVersion = (_name, input) => ({ version: 1, input });
const v2 = defineMachine({ ...v1, version: 2, previous: v1, client: { lowestVersion } });
const toCents = ({ count }) => ({ count: 100 * count });
const inCents = defineMachine({ ...v1, version: 2, previous: v1, migrate: toCents });

async function run(data, machine, by = 0, options = {}) {
  const app = await opened({ data, machines: [machine], ...options });
  const count = await app.machines.counter.add(by).catch(({ code }) => code);
  const warnings = app.events.flatMap(({ event, text }) => (event === "warning" ? text : []));
  const { notes } = reportOf([nodeAnswer({ url: "", status: await app.node.status() }, undefined)]);
  await app.close();
  return { count, warnings, notes };
}

async function fiveEuros() {
  const data = newDirectory();
  await run(data, v1, 5);
  return data;
}

test.after.each(closeAll);

test("the manual's edit and its conversion both keep the data", async () => {
  const data = await fiveEuros();
  const edited = printedUnder("Edits");
  assert.equal(await run(data, edited), { count: 5, warnings: [], notes: [] });
  await using app = await opened({ data, machines: [printedUnder("Convert the state", edited)] });
  assert.is(await app.machines.counter.addCents(1), 501);
});

test("the manual's recipes for deleting versions refuse older data, and keep newer data as it is", async () => {
  const [, fields] = /put `(.*?)` after the spread/.exec(manual);
  const spread = defineMachine({ ...v2, ...new Function(`return { ${fields} }`)() });
  for (const alone of [defineMachine({ ...v1, version: 2 }), spread]) {
    const data = await fiveEuros();
    assert.is((await rejection(run(data, alone))).code, "WrongMachine");
    await run(data, v2);
    assert.equal(await run(data, alone), { count: 5, warnings: [], notes: [] });
    const v3 = defineMachine({ ...alone, version: 3, previous: alone, migrate: toCents });
    assert.equal(await run(data, v3), { count: 500, warnings: [], notes: [] });
  }
});

test("a shortened chain does not repeat a migrate", async () => {
  const data = await fiveEuros();
  await run(data, inCents);
  const previous = defineMachine({ ...inCents, previous: undefined, migrate: undefined });
  assert.is((await run(data, defineMachine({ ...inCents, version: 3, previous }))).count, 500);
});

test("a migrate runs once although a hotfix has taken its version's number", async () => {
  for (const [migrate, cents] of [
    [undefined, 500],
    [({ count }) => ({ count: count + 1 }), 600],
  ]) {
    const previous = defineMachine({ ...v1, version: 2, previous: v1, migrate });
    const v3 = defineMachine({ ...inCents, version: 3, previous });
    assert.is((await run(await fiveEuros(), defineMachine({ ...v3, version: 4, previous: v3 }))).count, cents);
  }
});

test("an inherited previous is refused, and the definition that the error asks for migrates once", async () => {
  assert.throws(
    () => defineMachine({ ...inCents, version: 3 }),
    /version 3 of machine "counter" spreads version 2 .*Set previous to the version before.*previous: undefined/,
  );
  const data = await fiveEuros();
  const mended = defineMachine({ ...inCents, version: 3, previous: inCents });
  for (let start = 0; start < 2; start++)
    assert.equal(await run(data, mended), { count: 500, warnings: [], notes: [] });
});

test("each start and status say so exactly if a held version makes every call fail", async () => {
  const data = await fiveEuros();
  const withLowest = (lowestVersion) => defineMachine({ ...inCents, client: { lowestVersion } });
  for (const [machine, upgradeAfterMs, expected] of [
    [inCents, 3_600_000, "WrongMachine"],
    [inCents, 3_600_000, "WrongMachine"],
    [defineMachine({ ...inCents, version: 3, previous: inCents }), Infinity, "WrongMachine"],
    [defineMachine({ ...v2, version: 3, previous: v2, migrate: toCents }), Infinity, "WrongMachine"],
    [defineMachine({ ...v1, version: 2, previous: v1 }), Infinity, 5],
    [withLowest((_, input) => ({ version: 1, input })), Infinity, 5],
    [withLowest((_, input) => ({ version: 1, input: input.valueOf() })), Infinity, 5],
    [inCents, 0, 500],
    [inCents, Infinity, 500],
  ]) {
    const { count, warnings, notes } = await run(data, machine, 0, { upgradeAfterMs });
    assert.is(count, expected);
    for (const texts of [warnings, notes]) {
      const said = texts.filter((text) => /every call .*"counter" fails.*lowestVersion.*upgradeAfterMs/.test(text));
      assert.is(said.length, expected === "WrongMachine" ? 1 : 0, texts.join("\n"));
    }
  }
});

test.run();
