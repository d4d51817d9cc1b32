// `once` as several real processes. A command starts only while its own claim lasts, and claims never overlap.
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { signalCode } from "../../src/cli/signals.ts";
import type { Transport } from "../../src/kernel/protocol/transport.ts";
import { webSocket } from "../../transports/websocket.ts";
import type { Child } from "../harness/child.ts";
import { needing, POSIX } from "../harness/needs.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { cleanUp, folder, freeUrl, oneNode, PATIENTLY, saysOnly, start, viewstamp } from "./support.ts";

const HOUR = "3600000";
const posix = needing(test, POSIX);
const SAY_STARTED = `echo '{"event":"started"}'`;
let url: string;

const argsOf = (key: string, forMs: string, cluster = url) => ["once", key, "--for-ms", forMs, "--cluster", cluster];
const shell = (args: string[], script: string): Child => start(...args, ...PATIENTLY, "--", "sh", "-c", script);
const codeOf = async (child: Child) => (await within(`${child.name} ends`, child.exited)).code;
const said = (child: Child, what: string) =>
  within(
    `the command says ${what}`,
    child.waitFor(({ event }) => event === what),
  );
/** A command that runs until the file exists, and does not outlive a failed test. */
const lasting = (file: string): string =>
  `${SAY_STARTED}; while [ ! -e '${file}' ] && kill -0 $PPID; do sleep 0.05; done`;

onPacedClock(test);

test.before(async () => {
  [url] = await oneNode();
});
test.after(cleanUp);

posix("one of several hosts runs a quick command, whether they call at once or later", async () => {
  const call = () => shell(argsOf("quick", HOUR), SAY_STARTED);
  const hosts = [call(), call(), call(), call()];
  assert.equal((await Promise.all(hosts.map(codeOf))).sort(), [0, 8, 8, 8]);
  const late = call();
  assert.is(await codeOf(late), 8);
  assert.match(late.complaints, '"quick" is already claimed; the command was not run');
  assert.is([...hosts, late].flatMap(({ facts }) => facts).length, 1);
});

posix("--quiet prints nothing for a claimed key, but still reports a failure", async () => {
  const call = () => viewstamp(...argsOf("quiet", HOUR), "--quiet", "--", join(folder, "absent"));
  saysOnly(await call(), 127, /command not found/);
  assert.equal(await call(), { code: 8, out: "", err: "" });
});

posix("a command that fails or cannot start keeps the claim", async () => {
  assert.is((await viewstamp(...argsOf("fails", HOUR), "--", "sh", "-c", "exit 42")).code, 42);
  saysOnly(await viewstamp(...argsOf("absent", HOUR), "--", join(folder, "absent")), 127, /command not found/);
  for (const key of ["fails", "absent"]) saysOnly(await viewstamp(...argsOf(key, HOUR), "--", "true"), 8, /claimed/);
});

posix("the next command starts only after --for-ms, beside one that outlasts its claim", async () => {
  const [file, began] = [join(folder, "outlasts"), performance.now()];
  const script = `touch '${file}.started'; until [ -e '${file}' ]; do sleep 0.05; done; exit 7`;
  const first = viewstamp(...argsOf("long", "1000"), "--", "sh", "-c", script);
  await until("the first command runs", () => existsSync(`${file}.started`));
  const isRun = async () => (await viewstamp(...argsOf("long", "1000"), "--", "touch", file)).code === 0;
  await until("the claim has ended", isRun).finally(() => writeFileSync(file, ""));
  assert.ok(performance.now() - began >= 1000);
  assert.is((await first).code, 7);
});

posix("signals reach the command, and the claim outlives both processes", async () => {
  for (const signal of ["SIGTERM", "SIGINT", "SIGHUP", "SIGUSR2"] as const) {
    const script = `trap 'exit 42' ${signal.slice(3)}; ${lasting(join(folder, "never"))}`;
    const child = shell(argsOf(signal, HOUR), script);
    await said(child, "started");
    child.signal(signal);
    assert.is(await codeOf(child), 42, signal);
    assert.is((await viewstamp(...argsOf(signal, HOUR), "--", "true")).code, 8);
  }
});

posix("SIGTERM leaves no descendant, even one that ignores it", async () => {
  const child = shell(
    [...argsOf("tree", HOUR), "--grace-ms", "100"],
    `(trap '' TERM; ${SAY_STARTED}; sleep 600) & wait`,
  );
  await said(child, "started");
  child.signal("SIGTERM");
  // The child counts as ended only when no process holds its output open.
  assert.is(await codeOf(child), signalCode("SIGTERM"));
});

posix("a running command outlasts the cluster, and none starts without it", async () => {
  const [[own, node], file] = [await oneNode(), join(folder, "outage")];
  const child = shell(argsOf("outage", HOUR, own), `${lasting(file)}; exit 7`);
  await said(child, "started");
  await node.stop();
  saysOnly(await viewstamp(...argsOf("other", HOUR, own), "--timeout-ms", "300", "--", "touch", file), 3, /./);
  assert.not.ok(existsSync(file));
  await viewstamp(...argsOf("release", HOUR), "--", "touch", file);
  assert.is(await codeOf(child), 7);
});

posix("a signal during the claim keeps the command from starting", async () => {
  const file = join(folder, "interrupted");
  // `once` listens for signals just before it sends its claim.
  const interrupt = (name: string | symbol) => name === "SIGHUP" && queueMicrotask(() => process.emit("SIGHUP"));
  process.on("newListener", interrupt);
  const ended = await viewstamp(...argsOf("interrupted", HOUR), "--", "touch", file);
  process.off("newListener", interrupt);
  saysOnly(ended, signalCode("SIGHUP"), /interrupted by SIGHUP; the command was not run/);
  assert.not.ok(existsSync(file));
});

posix("a claim without an answer says that the command was not run", async () => {
  let isFrozen = false;
  const real = webSocket();
  const listen: Transport["listen"] = (at, accept, options) =>
    real.listen(
      at,
      (...connection) => {
        const handler = accept(...connection);
        const received = handler.received.bind(handler);
        return Object.assign(handler, { received: (frame) => void (isFrozen || received(frame)) });
      },
      options,
    );
  const [own] = await oneNode({ transport: { dial: (...all) => real.dial(...all), listen } });
  const file = join(folder, "unanswered");
  const freeze = (name: string | symbol) => (isFrozen ||= name === "SIGHUP");
  process.on("newListener", freeze);
  const { code, err } = await viewstamp(
    ...argsOf("unanswered", HOUR, own),
    "--timeout-ms",
    "1000",
    "--",
    "touch",
    file,
  );
  process.off("newListener", freeze);
  assert.is(code, 3);
  assert.match(err, "the command was not run, but the key may be claimed");
  assert.not.ok(existsSync(file));
});

test("bad arguments are refused before the cluster is asked", async () => {
  const nobody = await freeUrl();
  for (const forMs of ["0", "5m", "1e12"])
    saysOnly(await viewstamp(...argsOf("k", forMs, nobody), "--", "true"), 2, /--for-ms must be a number from 1 to/);
  saysOnly(await viewstamp(...argsOf("", HOUR, nobody), "--", "true"), 2, /KEY is empty/);
  saysOnly(await viewstamp(...argsOf("k", HOUR, nobody)), 2, /the command is missing/);
  saysOnly(await viewstamp("once", "k", "--cluster", nobody, "--", "true"), 2, /--for-ms is missing/);
});

test.run();
