// `--machine FILE` of serve and dev.
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../mod.ts";
import { parseArguments } from "../../src/cli/arguments.ts";
import { machineOption, machinesOf } from "../../src/cli/machine-option.ts";
import { kv } from "../../src/entry/kv.ts";
import notes from "../compat/notes-machine.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { bundleFolder, FOR_NODE } from "../harness/program.ts";
import { within } from "../harness/within.ts";
import { root } from "../runtimes.ts";
import { enlargeState } from "./large-state.ts";
import { cleanUp, fileWith, folder, freeUrl, saysOnly, serve, start, viewstamp, viewstampWith } from "./support.ts";

const notesFile = join(root, "test/compat/notes-machine.ts");
const USAGE = 2;

test.after(cleanUp);

async function usesBoth(url: string) {
  const client = await connect({ cluster: url, machines: [notes, kv], ...PATIENT_CLIENT });
  try {
    await client.kv.put({ key: "k", value: "v" });
    assert.is(await client.notes.add("first"), 1);
    assert.equal(await client.notes.add("").catch(({ code, data }) => [code, data]), ["EMPTY", { notes: 1 }]);
  } finally {
    await client.close();
  }
}

test("a restart with --machine adds it to existing data, which then needs it", async () => {
  const data = ["--data", join(folder, "added")];
  const [, before] = await serve(...data);
  before.signal("SIGKILL");
  await before.exited;
  const [url, node] = await serve(...data, "--config", fileWith("node.json", JSON.stringify({ machine: [notesFile] })));
  const { machines } = await within(
    "it is added",
    node.waitFor(({ event }) => event === "upgraded"),
  );
  assert.equal(
    (machines as { name: string }[]).map(({ name }) => name),
    ["kv", "locks", "notes", "viewstampJobs"],
  );
  await usesBoth(url);
  node.signal("SIGKILL");
  await node.exited;
  const { code, out, err } = await viewstamp("serve", "--id", "a", "--cluster", `a=${url}`, ...data);
  assert.is(code, 7);
  assert.match(out + err, 'put "notes" back');
});

test("dev runs the machine from the start, also one with its own copy of viewstamp", async () => {
  // A machine has such a copy beside a globally installed CLI.
  const outfile = join(bundleFolder(), "notes.mjs");
  await build({ ...FOR_NODE, entryPoints: [notesFile], outfile });
  const url = await freeUrl();
  const node = start("dev", "--nodes", "1", "--port", new URL(url).port, "--json", "--machine", outfile);
  await within(
    "dev serves",
    node.waitFor(({ event }) => event === "active"),
  );
  await usesBoth(url);
});

test("dev takes the flag that its error names after a handler was edited", async () => {
  const url = await freeUrl();
  const data = join(folder, "edited");
  const dev = (...args: string[]) =>
    start("dev", "--nodes", "1", "--port", new URL(url).port, "--json", "--data", data, "--machine", ...args);
  const told = (node: ReturnType<typeof start>, what: string, text = "") =>
    within(
      what,
      node.waitFor((line) => line.event === what && String(line.text).includes(text)),
    );

  const first = dev(notesFile);
  await told(first, "active");
  await enlargeState(url);
  const client = await connect({ cluster: url, machine: notes, ...PATIENT_CLIENT });
  await client.add("first");
  await client.close();
  first.signal("SIGKILL");
  await first.exited;

  const editedFile = join(root, "test/cli/edited-notes-machine.ts");
  const second = dev(editedFile);
  const { error } = await told(second, "stopped");
  assert.is(error.code, "Diverged");
  await second.exited;
  const [flag] = /--accept-results-through \d+/.exec(error.text)!;
  await told(dev(editedFile, ...flag.split(" ")), "active");
});

test("a file gives all its machines, but a node takes only a default export if there is one", async () => {
  const head = `import notes from ${JSON.stringify(pathToFileURL(notesFile))}; export const list = [Object.freeze({ ...notes, name: "more" })];`;
  const named = fileWith("named.mjs", `${head} export { notes };`);
  const mixed = fileWith("mixed.mjs", `${head} export default notes;`);
  const namesIn = async (file, exports?) => {
    const args = parseArguments(["--machine", file], { options: { machine: machineOption }, positionals: [] });
    return (await machinesOf(args, exports))
      .slice(3)
      .map(({ name }) => name)
      .sort();
  };
  assert.equal(await namesIn(named), ["more", "notes"]);
  assert.equal(await namesIn(pathToFileURL(named).href), ["more", "notes"]);
  assert.equal(await namesIn(mixed), ["notes"]);
  assert.equal(await namesIn(mixed, "all"), ["more", "notes"]);
});

test("a file that gives no usable machine is a usage error", async () => {
  const dev = (...files: string[]) => viewstamp("dev", "--port", "0", ...files.flatMap((file) => ["--machine", file]));
  saysOnly(await dev(join(folder, "missing.mjs")), USAGE, /missing\.mjs: there is no such file/);
  saysOnly(await dev(fileWith("plain.mjs", "export default {};")), USAGE, /exports no machine/);
  saysOnly(await dev(fileWith("throws.mjs", 'throw new Error("no luck");')), USAGE, /could not be loaded: no luck/);
  saysOnly(await dev(notesFile, notesFile), USAGE, /already has a machine named "notes"/);
  const variables = { VIEWSTAMP_MACHINE: join(folder, "missing.mjs") };
  const served = await viewstampWith(variables, "serve", "--id", "a", "--cluster", `a=${await freeUrl()}`, "--memory");
  saysOnly(served, USAGE, /VIEWSTAMP_MACHINE .*no such file/);
});

test.run();
