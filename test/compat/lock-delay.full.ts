// The default lock delay of `lock` and `elect`, on the nodes of every release and on today's.
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectLocks } from "../../src/entry/locks.ts";
import { cleanUp, folder, freeUrl, start, viewstamp } from "../cli/support.ts";
import { until } from "../harness/until.ts";
import { PROCESS_START_MS, within } from "../harness/within.ts";
import { root } from "../runtimes.ts";
import { buildRelease, RELEASE_NAMES, serve, serving } from "./release.ts";

/** Kills the holder of a lock. Resolves to whether the lock stays unavailable once the holder's session has expired. */
async function isDelayedAfterCrash(url: string, name: string, args: readonly string[]): Promise<boolean> {
  const holder = start(...args, name, "--cluster", url, "--ttl-ms", "3000", "--", "sh", "-c", "kill -KILL $PPID");
  const { signal } = await within(PROCESS_START_MS, "the holder is killed", holder.exited);
  assert.is(signal, "SIGKILL", holder.complaints);
  await using locks = await connectLocks({ cluster: [url] });
  const fate = async (): Promise<"free" | "delayed" | undefined> => {
    const held = (await locks.query()).held.find((one) => one.name === name);
    if (held === undefined) return "free";
    return held.availableInMs === undefined ? undefined : "delayed";
  };
  return (await until("the holder's session expires", fate, 2 * PROCESS_START_MS)) === "delayed";
}

const CRASHES = [
  ["lock", true],
  ["elect", true],
  ["lock other --grace-ms 600000 --max-hold-ms 600000", true],
  ["lock --if-available --grace-ms 30000.5", true],
  ["lock --shared", false],
  ["elect --lock-delay-ms 0", false],
] as const;

for (const release of [...RELEASE_NAMES, undefined])
  test(`on a node of ${release ?? "today"}, only the crash of an exclusive holder delays the next`, async () => {
    const url = await freeUrl();
    const cli = release === undefined ? join(root, "src/cli/main.ts") : (await buildRelease(release)).cli;
    const node = serve(cli, "a", { a: url }, join(folder, release ?? "today"));
    try {
      await serving(node);
      const crashes = CRASHES.map(([line], index) => isDelayedAfterCrash(url, `crash${index}`, line.split(" ")));
      assert.equal(
        await Promise.all(crashes),
        CRASHES.map(([, isDelayed]) => isDelayed),
      );
      const run = (line: string) => viewstamp(...line.split(" "), "--cluster", url, "--", "true");
      assert.is((await run("lock crash2 --if-available")).code, 8);
      assert.is((await viewstamp("steal", "crash2", "--cluster", url)).code, 0);
      assert.is((await run("lock crash2 --if-available")).code, 0, "a steal ends the delay");
      for (const line of ["lock", "elect", "lock --shared", "lock --shared --lock-delay-ms 0"]) {
        assert.is((await run(`${line} door --grace-ms 60000`)).code, 0, line);
        assert.is((await run("lock door --if-available")).code, 0, `a clean release of ${line} has no delay`);
      }
    } finally {
      node.signal("SIGKILL");
      await node.exited;
    }
  });

test.after(cleanUp);
test.run();
