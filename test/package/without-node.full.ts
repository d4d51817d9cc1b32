// The manual's commands for a machine that has only Deno, or only Bun, in a copy of the checkout without its history.
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { runCommand } from "../gate/process.ts";
import { getRuntime, root } from "../runtimes.ts";

const COMMANDS = {
  deno: { start: "deno install && deno task start", tests: "deno task test" },
  bun: { start: "bun install && bun start", tests: "bun run test" },
};

const page = readFileSync(join(root, "docs/installing.md"), "utf8");
const files = execFileSync("git", ["ls-files", "-z", "--cached", "--others", "--exclude-standard"], {
  cwd: root,
  encoding: "utf8",
})
  .split("\0")
  .filter((file) => file !== "" && existsSync(join(root, file)));
// Besides the PATH, npm's variables tell Bun where Node is.
for (const name of Object.keys(process.env))
  if (/^(NODE$|NODE_COMPILE_CACHE|npm_(?!config_registry)|VIEWSTAMP_)/.test(name)) delete process.env[name];

for (const [name, { start, tests }] of Object.entries(COMMANDS)) {
  const test = suite(`with only ${name}`);
  const scratch = mkdtempSync(join(tmpdir(), "viewstamp-without-node-"));
  const [cwd, bin] = [join(scratch, "clone"), join(scratch, "bin")];
  const { command, version } = getRuntime(name);
  const run = (line) => runCommand(["/bin/sh", "-c", line], { cwd, env: { PATH: bin }, limitMs: 900_000 });

  async function passes(line) {
    assert.match(page, line);
    const { code, output } = await run(line);
    assert.is(code, 0, output);
    return output;
  }

  test.before(() => {
    for (const file of files) cpSync(join(root, file), join(cwd, file));
    mkdirSync(bin);
    symlinkSync(command[0], join(bin, name));
    symlinkSync("/bin/sh", join(bin, "sh"));
  });
  test.after(() => rmSync(scratch, { recursive: true, force: true }));

  test("the example cluster runs, and names its true runtimes", async () => {
    const output = await passes(start);
    assert.match(output, `starts on ${name} ${version}`);
    assert.not.match(output, "starts on node");
  });

  test("the first level of tests passes", async () => {
    const output = await passes(tests);
    assert.match(output, new RegExp(`^ok +${name} +test/kernel/paxos/`, "m"));
    assert.match(output, /^\d{4,} passed, 0 failed$/m);
  });

  test("the runtime's own test command fails, and names the right one", async () => {
    const { code, output } = await run(`${name} test`);
    assert.is(code, 1, output);
    assert.match(output, tests);
    assert.is((await run(`${name} test test/kernel/paxos/acceptor.test.ts`)).code, 1);
  });

  test.run();
}
