// What an application sees when it holds, removes or retires a machine.
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, Table } from "../../../mod.ts";
import { parseArguments, sourceOf } from "../../../src/cli/arguments.ts";
import { commands } from "../../../src/cli/command-list.ts";
import { serve } from "../../../src/cli/commands/serve.ts";
import { runCli } from "../../../src/cli/run.ts";
import { readSettings } from "../../../src/hosting/setup/settings.ts";
import { recordingTerminal } from "../../cli/recording-terminal.ts";
import { until } from "../../harness/until.ts";
import { root } from "../../runtimes.ts";
import { closeAll, newDirectory, openedHere, withVariables } from "./support.ts";

const counter = defineMachine({
  name: "counter",
  version: 1,
  init: () => ({ rows: new Table() }),
  commands: {
    add: command(v.string(), ({ rows }, key) => {
      rows.set(key, true);
      return rows.size;
    }),
  },
});

const recipe = readFileSync(join(root, "docs/reference/machines.md"), "utf8").split("## Retiring a machine")[1];
const [retired, empty] = recipe
  .match(/^defineMachine.*/gm)!
  .map((code) => new Function("defineMachine", "counter1", `return ${code}`)(defineMachine, counter));

let data: string;
test.before.each(() => {
  data = newDirectory();
  mkdirSync(data);
});
test.after.each(closeAll);

async function run(machines, work, options = {}) {
  await using app = await openedHere({ data, machines, ...options });
  return await work(app);
}

const refusalWith = (machines) => run(machines, () => "opened").catch(({ code, message }) => `${code}: ${message}`);

test("a start without a stored machine names only that one, and the manual's recipe retires it", async () => {
  await run([counter], (app) => Promise.all([app.machines.counter.add("x"), app.kv.put({ key: "k", value: "kept" })]));
  const refusal = await refusalWith([]);
  assert.match(refusal, /^WrongMachine: .*put "counter" back, or retire it .* deletes its data/);
  assert.not.match(refusal, /kv|locks|Jobs/);
  const isRetired = ({ name, version }) => name === "counter" && version === 2;
  await run([retired], (app) => until("the switch", async () => (await app.node.status()).machines.some(isRetired)));
  assert.is((await run([empty], (app) => app.kv.get("k"))).value, "kept");
  assert.match(await refusalWith([counter]), /^WrongMachine: [^"]*"counter" version 2, but [^"]*"counter" version 1: /);
});

test("the start of a wait is stored in the directory, and the old build still opens it", async () => {
  const endOfWait = async (app) => {
    await app.kv.put({ key: "k", value: "v" });
    return (await app.node.status()).hold.machines[0].until;
  };
  await run([counter], (app) => app.machines.counter.add("x"));
  await run([retired], endOfWait, { upgradeAfterMs: 3_600_000 });
  const stoppedAt = Date.now();
  assert.ok((await run([retired], endOfWait, { upgradeAfterMs: 7_200_000 })) < stoppedAt + 7_200_000);
  assert.is(await withVariables({ VIEWSTAMP_UPGRADE_AFTER: "Infinity" }, () => run([retired], endOfWait)), undefined);
  assert.is(await run([counter], (app) => app.machines.counter.add("y")), 2);
});

test("serve takes the wait from a flag, a variable or a config file", async () => {
  const waitOf = (flags, variables = {}) =>
    readSettings(sourceOf(parseArguments(["--id=a", "--cluster=a=ws://127.0.0.1:1", ...flags], serve, variables)))
      .upgradeAfterMs;
  const file = join(data, "config.json");
  for (const given of [0, 5000, "Infinity"]) {
    writeFileSync(file, JSON.stringify({ "upgrade-after": given }));
    assert.is(waitOf(["--config", file]), Number(given));
    assert.is(waitOf([`--upgrade-after=${given}`]), Number(given));
    assert.is(waitOf([], { VIEWSTAMP_UPGRADE_AFTER: String(given) }), Number(given));
  }
  const { terminal, messages } = recordingTerminal();
  const flags = ["--id=a", "--cluster=a=ws://127.0.0.1:1", `--data=${join(data, "refused")}`, "--upgrade-after=1d"];
  assert.is(await runCli(["serve", ...flags], commands, terminal, {}), 2);
  assert.match(messages.join(), /--upgrade-after must be Infinity or a whole number.*"1d"/);
});

test.run();
