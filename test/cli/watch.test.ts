// `viewstamp watch` against a real node.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../src/entry/client.ts";
import { kv } from "../../src/services/kv/machine.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { commandFor } from "../harness/program.ts";
import { within } from "../harness/within.ts";
import { root, thisRuntime } from "../runtimes.ts";
import { cleanUp, oneNode, PATIENTLY } from "./support.ts";

function watching(...args: string[]) {
  const [binary = "", ...before] = commandFor(thisRuntime(), join(root, "src/cli/main.ts"));
  const child = spawn(binary, [...before, "watch", ...PATIENTLY, ...args], { stdio: ["ignore", "pipe", "ignore"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const line = async () => (await within("watch prints a line", lines.next())).value;
  return { child, line, [Symbol.dispose]: () => void child.kill("SIGKILL") };
}

onPacedClock(test);

test("watch prints a snapshot and each change, as lines or as JSON, until it is interrupted", async () => {
  const [url] = await oneNode();
  await using client = await connect({ cluster: url, machine: kv });
  const { version: first } = await client.put({ key: "a/1", value: "two\nlines\x1b[2J" });
  using plain = watching("a/", "--cluster", url);
  using json = watching("a/", "--cluster", url, "--json");
  assert.is(await plain.line(), `snapshot ${first}`);
  assert.is(await plain.line(), `put ${first} "a/1" "two\\nlines\\u001b[2J"`);
  const entries = [{ key: "a/1", value: "two\nlines\x1b[2J", version: first }];
  assert.equal(JSON.parse(await json.line()), { type: "snapshot", version: first, entries });

  const writes = [
    { key: "a/1", delete: true },
    { key: "b", value: "" },
    { key: "a/2", value: new Uint8Array([255]) },
  ];
  const { version } = await client.transact({ writes });
  assert.is(await plain.line(), `delete ${version} "a/1"`);
  assert.is(await plain.line(), `put ${version} "a/2" {"base64":"/w=="}`);
  const changes = [
    { key: "a/1", value: null, version },
    { key: "a/2", value: { base64: "/w==" }, version },
  ];
  assert.equal(JSON.parse(await json.line()), { type: "changes", version, changes });

  // After `ChildProcess.kill`, Deno reports the signal as the cause of the exit even if the child handled it.
  process.kill(plain.child.pid!, "SIGINT");
  assert.equal(await within("watch ends", once(plain.child, "exit")), [0, null]);
});

test.after(cleanUp);
test.run();
