// Users' text in an error or a warning is escaped as the CLI escapes it, and ordinary text stays as it is.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, ViewstampError } from "../../../mod.ts";
import { openTest } from "../../../src/entry/testing.ts";
import { warn } from "../../../src/kernel/time/environment.ts";
import { warnOnce } from "../../../src/services/jobs/client/warn-once.ts";

const HOSTILE = "a\n\x1b[2J\x9b\u2028\u202e\ud800";
const ESCAPED = "a\\n\\u001b[2J\\u009b\\u2028\\u202e\\ud800";

async function printedBy(run) {
  const [lines, { warn, error }] = [[] as string[], console];
  console.warn = console.error = (text) => lines.push(text);
  try {
    await run();
  } finally {
    Object.assign(console, { warn, error });
  }
  return lines.join("\n");
}

test("ordinary text stays as it is, and escaped text is not escaped again", () => {
  for (const text of ['C:\\new\\"data"', "Zoë 東京 שלום 👩‍👧", ESCAPED])
    assert.is(new ViewstampError("InvalidInput", text).message, text);
});

test("an error escapes a name or an input in its message, and keeps it exact in its data", async () => {
  const commands = { pick: command(v.picklist(["a"]), () => {}) };
  await using app = await openTest({
    machines: [defineMachine({ name: "m", version: 1, init: () => ({}), commands })],
  });
  assert.match((await app.machines.m.pick(HOSTILE).catch((error) => error)).message, ESCAPED);
  const missing = await app.jobs.result("q", "a\u202e\x9b").catch((error) => error);
  assert.match(missing.message, "a\\u202e\\u009b");
  assert.is(missing.data.id, "a\u202e\x9b");
});

test("a handler's error keeps its lines, in JobFailed and indented on the console", async () => {
  const error = new Error("first\nsecond \x1b[2J\u202e");
  await using app = await openTest();
  const printed = await printedBy(async () => {
    app.jobs.work("q", () => Promise.reject(error));
    const { id } = await app.jobs.add("q", null, { attempts: 1 });
    const failure = await app.jobs.result("q", id).catch((error) => error);
    assert.match(failure.message, "first\nsecond \\u001b[2J\\u202e");
    assert.is(failure.data.error, String(error));
  });
  assert.match(printed, "first\n  second \\u001b[2J\\u202e");
});

test("a warning on the console is one escaped line", async () => {
  assert.is(await printedBy(() => warn(HOSTILE)), `viewstamp: ${ESCAPED}`);
  assert.is(await printedBy(() => warnOnce("escaping", () => HOSTILE)), `viewstamp: ${ESCAPED}`);
});

test.run();
