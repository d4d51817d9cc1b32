import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { runChild } from "../../src/cli/child/run.ts";
import { LINUX, needing, ROOT } from "../harness/needs.ts";
import { within } from "../harness/within.ts";
import { at, folder, isAlive, print, run, written } from "./child-support.ts";

/** Runs its arguments in a new process group of the same session. */
const OWN_GROUP = "setpgrp; exec @ARGV";

needing(test, LINUX)(
  "at a terminal, orphaned descendants and those that ignore Ctrl-C end with the command",
  async () => {
    const orphan = `(sh -c 'echo $$ > "$FILE"; exec sleep 600' &); sleep 600`;
    const { pid } = await at("stdout", () => run("orphan", orphan, 300));
    assert.not(isAlive(pid), "the lock is lost");

    const file = join(folder, "interrupted");
    const never = new AbortController().signal;
    // What a script has in the background ignores SIGINT.
    const script = `sh -c 'trap "" INT; echo $$ > "$FILE"; exec sleep 600' & echo $$ > "$FILE.shell"; wait`;
    await at("stdout", async () => {
      const ended = runChild(["sh", "-c", script], { env: { FILE: file }, signal: never, graceMs: 600_000, print });
      const worker = Number(await written(file));
      const shell = Number(await written(`${file}.shell`));
      process.emit("SIGINT");
      process.kill(shell, "SIGINT");
      assert.is((await within("the command ends", ended)).code, 128 + 2);
      assert.not(isAlive(worker));
    });
  },
);

test("a descendant in its own process group ends with the command", async () => {
  const script = `perl -e '${OWN_GROUP}' sh -c 'echo $$ > "$FILE"; exec sleep 600'; echo never`;
  const { pid } = await at(undefined, () => run("apart from it", script, 300));
  const wasAlive = isAlive(pid);
  if (wasAlive) process.kill(pid, "SIGKILL");
  assert.not(wasAlive);
});

needing(
  test,
  LINUX,
  ROOT,
)("at a terminal, a descendant that runs as another user ends with the command", async () => {
  const script = `setpriv --reuid 65534 --clear-groups sh -c 'echo $$; exec sleep 600' > "$FILE"; echo never`;
  const { pid } = await at("stdout", () => run("another user", script, 300));
  const wasAlive = isAlive(pid);
  if (wasAlive) process.kill(pid, "SIGKILL");
  assert.not(wasAlive);
});

test("Ctrl-C is forwarded to a command that has its own process group at the terminal", async () => {
  const file = join(folder, "own group");
  const script = `trap 'echo INT >> "$FILE"; exit 5' INT; echo ready > "$FILE"; while :; do sleep 0.02; done`;
  await at("stdout", async () => {
    const never = new AbortController().signal;
    const command = ["perl", "-e", OWN_GROUP, "sh", "-c", script];
    const ended = runChild(command, { env: { FILE: file }, signal: never, graceMs: 1000, print });
    await written(file);
    process.emit("SIGINT");
    assert.is((await within("the command ends", ended)).code, 5);
  });
  assert.is(await written(file), "ready\nINT");
});

test.run();
