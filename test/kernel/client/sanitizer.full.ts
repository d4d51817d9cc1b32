// After `close` has resolved, Deno's test sanitizers find nothing that a client left behind.
import { execFile } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { cleanUp, freeUrl, start, viewstamp } from "../../cli/support.ts";
import { HANG_MS } from "../../harness/within.ts";
import { closeAll, newDirectory, opened } from "../../hosting/host/support.ts";
import { getRuntime, root } from "../../runtimes.ts";

test("closed clients pass Deno's test sanitizers", async () => {
  const urls = [await freeUrl(), await freeUrl()];
  const cluster = ["--cluster", `a=${urls[0]},b=${urls[1]}`];
  for (const id of ["a", "b"])
    start("serve", "--id", id, ...cluster, "--memory", "--with-parent", "--suspect-ms=60000");
  assert.is((await viewstamp("status", "--wait", ...cluster)).code, 0);
  const data = newDirectory();
  await opened({ data, shared: true });
  const args = [
    "test",
    "--no-check",
    "--allow-all",
    join(root, "test/kernel/client/sanitized.ts"),
    "--",
    data,
    ...urls,
  ];
  const options = { env: { ...process.env, NO_COLOR: "1" }, timeout: HANG_MS };
  const output = await new Promise<string>((resolve) => {
    execFile(getRuntime("deno").command[0]!, args, options, (_error, out, err) => resolve(out + err));
  });
  assert.ok(/\b16 passed \| 0 failed/.test(output), output);
});

test.after(cleanUp);
test.after(closeAll);

test.run();
