// The manual's table of Deno's permissions. Each use works with exactly the flags of its row. With one flag taken away,
// it either still works, or fails with a typed error that names the flag. A retry would end in `Timeout` instead.
import { execFile } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { open } from "../../mod.ts";
import { HANG_MS } from "../harness/within.ts";
import { readFile } from "../house/source.ts";
import { getRuntime, root } from "../runtimes.ts";
import { Project } from "./project.ts";

/** For each row, its uses with the permissions that they cannot do without. */
const ROWS = {
  "a client": { connectLocks: "net", "connectLocks by name": "net", edgeClient: "net", "open a cluster": "net" },
  "a cluster in memory": { startCluster: "" },
  "a node on disk": {
    "open a directory": "env read write",
    "open a shared directory": "env read write",
    "join a shared directory": "env net read write",
    "open a port": "env net read write",
    "open without an id": "env net read sys",
    startReplica: "net read write",
    "startReplica by name": "net read write",
  },
};

const manual = readFile("docs/installing.md").split("\n");
const [deno] = getRuntime("deno").command;
const project = new Project();
let app: Awaited<ReturnType<typeof open>>;
let runs = 0;

function run(flags: string[], args: string[], variables = {}): Promise<{ code; stdout: string; stderr: string }> {
  const options = { cwd: root, env: { ...project.env, ...variables }, timeout: HANG_MS };
  return new Promise((resolve) =>
    execFile(deno, ["run", "--no-prompt", ...flags, ...args], options, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : error.code, stdout, stderr }),
    ),
  );
}

async function outcomeOf(use: string, flags: string[], variables = {}): Promise<string> {
  const args = ["test/package/permissions-program.ts", use, app.node.url, join(project.folder, `data-${++runs}`)];
  const { code, stdout, stderr } = await run(flags, args, variables);
  assert.is(code, 0, `${flags}: ${stderr}`);
  return stdout;
}

test.before(async () => {
  app = await open({ data: join(project.folder, "cluster"), shared: true, listen: "ws://127.0.0.1:0" });
});
test.after(() => app.close());

for (const [row, uses] of Object.entries(ROWS))
  for (const [use, needed] of Object.entries(uses))
    test(`${row}: ${use}`, async () => {
      const [, , cell] = manual.find((line) => line.startsWith(`| ${row}`)).split("|");
      const flags = cell.match(/--allow-\w+/g) ?? [];
      const outcome = await outcomeOf(use, flags);
      assert.match(outcome, /^open a (directory|shared|port)/.test(use) ? /^ok own thread\n$/ : /^ok\n$/);
      for (const flag of flags) {
        const others = flags.filter((other) => other !== flag);
        const isNeeded = needed.includes(flag.replace("--allow-", ""));
        const expected = isNeeded ? new RegExp(`^(InvalidOptions|StorageFailed): .*${flag}`) : outcome;
        const actual = await outcomeOf(use, others);
        assert.match(actual, expected, `without ${flag}: ${actual}`);
        assert.not.match(actual, "For example");
      }
    });

test("a node on disk works with the manual's limited paths", async () => {
  const paths = { ".": project.folder, "../viewstamp": root, "./data": join(project.folder, `data-${runs + 1}`) };
  const limited = manual.join("\n").match(/--allow-(read|write)=[^ `]+/g);
  assert.is(limited.length, 2);
  const flags = limited.map((flag) => flag.replace(/\.[^,]*/g, (path) => paths[path]));
  assert.is(await outcomeOf("open a directory", ["-NES", ...flags]), "ok own thread\n");
});

test("a secret's file that may not be read is reported with the flag, and without its path", async () => {
  const outcome = await outcomeOf("open a cluster", ["--allow-net", "--allow-env"], {
    VIEWSTAMP_SECRET_FILE: "hidden",
  });
  assert.match(outcome, /^InvalidOptions: .*--allow-read/);
  assert.not.match(outcome, "hidden");
});

test("the command reaches a node without --allow-sys through its directory", async () => {
  const data = join(project.folder, "no-sys");
  project.write({
    "no-sys.mjs": `import { open } from "viewstamp";
      await using app = await open({ data: ${JSON.stringify(data)} });
      const args = ["run", "-A", "src/cli/main.ts", "status", "--data", ${JSON.stringify(data)}];
      await app.kv.get("k");
      await new Deno.Command(Deno.execPath(), { args }).spawn().status;`,
  });
  const flags = ["-NERW", "--allow-run", "--config", "deno.json"];
  const { stdout, stderr } = await run(flags, [join(project.folder, "no-sys.mjs")]);
  assert.match(stdout, "serving", stderr);
});

test("the command names a flag that it lacks, without a stack trace", async () => {
  const { code, stderr } = await run(["--allow-net"], ["src/cli/main.ts", "status", "--cluster", app.node.url]);
  assert.is(code, 2);
  assert.match(stderr, /^viewstamp: .*--allow-env flag\n$/);
});

test.run();
