// `exitOnStop` in programs that fail while they close, or get their signal under a lock or during `open`.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Child } from "../../harness/child.ts";
import { needing, POSIX } from "../../harness/needs.ts";
import { commandFor } from "../../harness/program.ts";
import { until } from "../../harness/until.ts";
import { within } from "../../harness/within.ts";
import { samplesIn } from "../../house/samples.ts";
import { root, thisRuntime } from "../../runtimes.ts";
import { children, endAll, PROGRAM, started } from "./service.ts";
import { newDirectory, openedHere as opened } from "./support.ts";

const withSignals = needing(test, POSIX);

test.after.each(endAll);

withSignals("a function that throws is logged, and closing goes on", async () => {
  const service = await started("throws");
  service.child.signal("SIGTERM");
  await service.assertClosedWithJobDone();
  assert.match(service.child.complaints, /exitOnStop has failed.*the server is not running/s);
});

withSignals("calls that nothing catches, at the top level too, do not cut the closing short", async () => {
  const service = await started("starting");
  await service.told("waiting");
  service.child.signal("SIGTERM");
  await service.assertClosedWithJobDone();
  assert.not.match(service.child.complaints, "closed");
});

withSignals("another uncaught error during the closing is logged, and gives exit code 1", async () => {
  const service = await started("stray error");
  service.child.signal("SIGTERM");
  await service.assertClosedWithJobDone(1);
  assert.match(service.child.complaints, "a stray error");
});

withSignals("closing ends although the reader of the log has gone, as after Ctrl-C in a pipeline", async () => {
  const data = newDirectory();
  const [binary, ...args] = [...commandFor(thisRuntime(), PROGRAM), data, "logs"];
  const child = spawn(binary, args);
  children.push({ signal: (name) => child.kill(name) });
  await within("the job", once(child.stdout, "data"));
  await Promise.all([child.stdout, child.stderr].map((stream) => once(stream.destroy(), "close")));
  child.kill("SIGINT");
  await within("the exit", once(child, "exit"));
  assert.is((await (await opened({ data })).jobs.get("q", "j")).state, "done");
});

withSignals("a shared node that fails starts again, and the process goes on", async () => {
  const service = await started("shared");
  service.failNode();
  assert.is((await service.told("serving again")).value, 1);
  assert.not(service.events().includes("stopping"));
  service.child.signal("SIGTERM");
  assert.is(await service.exitCode(), 0);
});

withSignals("a function that hangs is left behind, and further signals do not call it again", async () => {
  const service = await started("hangs");
  service.child.signal("SIGTERM");
  await service.told("stopping");
  for (const signal of ["SIGTERM", "SIGINT"]) service.child.signal(signal);
  await service.assertClosedWithJobDone();
  assert.equal(service.events(), ["working", "stopping"]);
  assert.match(service.child.complaints, "still runs after 4000 ms");
});

/** Sends SIGTERM once the program is ready, and returns how it ended. */
async function stopped(mode, data = newDirectory()) {
  const child = new Child("the service", thisRuntime(), join(root, "test/hosting/host/exiting-otherwise.ts"), [
    data,
    mode,
  ]);
  children.push(child);
  const wait = (what, promise) => within(() => `${what}\n${child.complaints}`, promise);
  await wait(
    "the start",
    child.waitFor(({ event }) => event === "ready"),
  );
  child.signal("SIGTERM");
  const exit = await wait("the exit", child.exited);
  return { ...exit, complaints: child.complaints, events: child.facts.map(({ event }) => event) };
}

withSignals("a request that is awaited at the top level gives exit code 0, and logs no error", async () => {
  const { code, complaints } = await stopped("awaits a request");
  assert.is(code, 0);
  assert.not.match(complaints, "LockLost");
});

withSignals(
  "after work was cut off, a single node's next start begins the delay without waiting for the TTL",
  async () => {
    const data = newDirectory();
    assert.is((await stopped("is cut off", data)).code, 0);
    const app = await opened({ data });
    await until("the lock's delay", async () => (await app.locks.query()).held[0]?.availableInMs > 0);
  },
);

withSignals("an uncaught AbortError that the closing has caused gives exit code 0", async () => {
  assert.is((await stopped("passes a term's signal to a timer")).code, 0);
});

withSignals("a plain close in the program's own listener drains the locks too", async () => {
  const { code, events } = await stopped("closes the handle itself");
  assert.equal([code, events], [0, ["ready", "ended"]]);
});

withSignals("an election that the program's own listener closes keeps the lead until its body ends", async () => {
  const { code, events } = await stopped("closes its election itself");
  assert.equal([code, events], [0, ["ready", "ended"]]);
});

withSignals("a callback cannot store as done what the abort of its signal has failed", async () => {
  const data = newDirectory();
  const { code, events } = await stopped("skips what fails", data);
  assert.equal([code, events], [0, ["ready", "Closed", "Closed", "Closed", "Closed"]]);
  assert.is((await (await opened({ data })).kv.get("cursor")).value, "0");
});

withSignals("loops that retry a refused call at once let the callbacks end", async () => {
  const { code, events } = await stopped("retries without a pause");
  assert.equal([code, events], [0, ["ready", "ended"]]);
});

withSignals("with drainLocks in the program's own close, a callback still writes after the abort", async () => {
  const data = newDirectory();
  assert.is((await stopped("asks for the drain", data)).code, 0);
  assert.is((await (await opened({ data })).kv.get("k"))?.value, "under the lock");
});

withSignals("drainLocks: false in the function releases a lock under its callback, without its delay", async () => {
  const data = newDirectory();
  const { code, complaints } = await stopped("opts out of the drain", data);
  assert.is(code, 0);
  assert.not.match(complaints, "callbacks still run");
  assert.equal((await (await opened({ data })).locks.query()).held, []);
});

for (const [title, edit, sent] of [
  ["the guide's batch repeats only the mail that was being sent", (code) => code, "a b c ready"],
  [
    "without assertHeld, the guide's batch repeats all later mails",
    (code) => code.replace("lock.assertHeld();", ""),
    "a b c ready d e f",
  ],
])
  withSignals(title, async () => {
    const page = join(root, "docs/guides/application.md");
    const sample = samplesIn(page, readFileSync(page, "utf8")).find(({ name }) => name === "outbox.ts");
    const data = join(newDirectory(), "data");
    mkdirSync(data, { recursive: true });
    writeFileSync(`${data}.mts`, edit(sample.code));
    const { code, events } = await stopped("sends the guide's batch", data);
    assert.equal([code, events.join(" ")], [0, sent]);
    const { entries } = await (await opened({ data })).kv.list({ prefix: "outbox/" });
    assert.is(entries.map(({ value }) => value).join(" "), "c d e f");
  });

withSignals("a signal during open ends a process that has another listener for it", async () => {
  const data = newDirectory();
  await opened({ data });
  assert.is((await stopped("opens beside a listener", data)).code, 0);
});

withSignals("a signal without another listener kills a process that is busy during open", async () => {
  const data = newDirectory();
  await opened({ data });
  assert.is((await stopped("opens while busy", data)).signal, "SIGTERM");
});

withSignals("a handle that opens after the signal lets its job finish too", async () => {
  const data = newDirectory();
  assert.is((await stopped("opens after the signal", data)).code, 0);
  assert.is((await (await opened({ data })).jobs.get("q", "j")).state, "done");
});

test.run();
