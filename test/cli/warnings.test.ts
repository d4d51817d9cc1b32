// What the program says beside its results. The commands get processes of their own, for their time zone and their
// console.
import { spawnSync } from "node:child_process";
import { join, relative } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { open } from "../../mod.ts";
import { eventLogger } from "../../src/cli/output/event-log.ts";
import { connectJobs } from "../../src/entry/jobs.ts";
import { webSocket } from "../../transports/websocket.ts";
import type { Child } from "../harness/child.ts";
import { needing, POSIX } from "../harness/needs.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { commandFor } from "../harness/program.ts";
import { HANG_MS } from "../harness/within.ts";
import { root, thisRuntime } from "../runtimes.ts";
import { recordingTerminal } from "./recording-terminal.ts";
import { cleanUp, folder, oneNode, PATIENTLY, piped, serve, viewstamp } from "./support.ts";

const data = join(folder, "data");
let url: string;
let node: Child;

onPacedClock(test);

test.before(async () => {
  [url, node] = await serve("--data", relative(".", data));
});
test.after(cleanUp);

test("serve logs its absolute directory, as JSON and as text", async () => {
  const listening = await node.waitFor(({ event }) => event === "listening");
  assert.is(listening.data, data);
  const { terminal, messages } = recordingTerminal();
  eventLogger("a", false, terminal, data)(listening);
  assert.match(messages[1], `data directory "${data}"`);
});

test("a node logs the address that it has bound, unless its URL shows it", async () => {
  const listening = await node.waitFor(({ event }) => event === "listening");
  assert.is(`ws://${listening.bound}`, url);
  const listener = await webSocket().listen("ws://localhost:0", assert.unreachable);
  await listener.close();
  assert.match(listener.bound, new RegExp(`^(127\\.0\\.0\\.1|\\[::1\\]):${new URL(listener.url).port}$`));
  const { terminal, messages } = recordingTerminal();
  for (const event of [listening, { ...listening, ...listener }]) eventLogger("a", false, terminal)(event);
  assert.equal(
    messages.map((line) => / a bound to (.*)/.exec(line)?.[1]),
    [undefined, undefined, listener.bound],
  );
});

test("at the quota, the refusal and status name forgetFences only if fences take much of the space", async () => {
  for (const [fences, isNamed] of [
    [2000, true],
    [100, false],
  ] as const) {
    const [cluster] = await oneNode({ maxStateBytes: 500_000 });
    await using app = await open({ cluster });
    const keys = (prefix, length) => Array.from({ length }, (_, index) => `${prefix}/${index}`);
    for (let round = 0; round < fences / 100; round++)
      await app.kv.transact({ writes: keys(round, 100).map((key) => ({ key, delete: true, fence: 1n })) });
    let refusal: Error | undefined;
    for (let key = 0; refusal === undefined; key++)
      await app.kv.put({ key: `${key}`, value: "x".repeat(20_000) }).catch((error) => (refusal = error));
    assert.match(refusal.message, /the cluster's state has reached its quota .*; delete data/);
    for (const text of [refusal.message, (await viewstamp("status", "--cluster", cluster)).out])
      assert.is(text.includes(`fences of ${fences} deleted or expired keys (kv.forgetFences(prefix)`), isNamed, text);
  }
});

needing(test, POSIX)("a schedule with an hour and no zone warns, unless the host is on UTC all year", () => {
  const [binary, ...program] = commandFor(thisRuntime(), join(root, "src/cli/main.ts"));
  const warningIn = (TZ: string, ...flags: string[]) => {
    const args = [
      ...program,
      "jobs",
      "schedule",
      "s",
      "q",
      "--cluster",
      url,
      "--cron",
      "0 8 1 1 *",
      ...PATIENTLY,
      ...flags,
    ];
    const ended = spawnSync(binary, args, { env: { ...process.env, TZ }, encoding: "utf8", timeout: HANG_MS });
    assert.match(ended.stdout, "-01-01T08:00:00.000Z");
    return ended.stderr;
  };
  assert.match(warningIn("Europe/London"), /^viewstamp: .* read in UTC .*"Europe\/London".*\n$/);
  assert.is(warningIn("Europe/Rome", "--time-zone", "UTC"), "");
  assert.is(warningIn("Atlantic/Reykjavik"), "");
});

test("retry-all reports skipped jobs on standard error, and succeeds", async () => {
  await using jobs = await connectJobs({ cluster: url, ...PATIENT_CLIENT });
  const handler = async (job) => {
    await job.step("read", () => 1);
    await job.step("charge", () => 1, { undo() {} });
    throw new Error("no van");
  };
  jobs.work("orders", handler, { onError() {} });
  const { id } = await jobs.add("orders", 1, { attempts: 1 });
  assert.is(await jobs.result("orders", id).catch(({ code }) => code), "JobFailed");
  const { code, out, err } = await piped("", "jobs", "retry-all", "orders", "failed", "--cluster", url, ...PATIENTLY);
  assert.equal([code, String(out)], [0, "0\n"]);
  assert.match(err, /^viewstamp: 1 failed job remains .*"retry".*\n$/);
});

test.run();
