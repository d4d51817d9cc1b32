// The program against real nodes, on the runtime that runs this test. Commands run in this process, nodes in their own.
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import WebSocket from "ws";
import { connectLocks } from "../../src/entry/locks.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { written as contentOf, isAlive } from "./child-support.ts";
import {
  cleanUp,
  type Ended,
  folder,
  freeUrl,
  LONG_TTL,
  oneNode,
  PATIENTLY,
  saysOnly,
  serve,
  start,
  startNode,
  startUnread,
  unheard,
  viewstamp,
} from "./support.ts";

const program = suite("viewstamp");

function pageOutcome(url: string, origin: string): Promise<string> {
  const page = new WebSocket(url, { origin });
  return new Promise<string>((resolve) => {
    page.on("open", () => resolve("open")).on("error", ({ message }) => resolve(message));
  }).finally(() => page.terminate());
}

onPacedClock(program);

program("refuses invalid options before it changes anything", async () => {
  const serve = ["serve", "--id", "a", "--cluster", "a=ws://127.0.0.1:7001"];
  saysOnly(await viewstamp("serve", "--id", "a"), 2, /--cluster is missing/);
  saysOnly(await viewstamp("serve", "--cluster", "a=ws://h:1", "--id", "b", "--memory"), 2, /no node "b"/);
  saysOnly(await viewstamp(...serve), 2, /either --data DIR or --memory/);
  saysOnly(await viewstamp(...serve, "--memory", "--data", "x"), 2, /--memory and --data cannot be used together/);
  saysOnly(await viewstamp(...serve, "--memory", "--suspect-ms", "50"), 2, /--suspect-ms.*\b50\b/);
  saysOnly(await viewstamp(...serve, "--memory", "--listen", ":7001"), 2, /an address looks like/);
  saysOnly(await viewstamp(...serve, "--memory", "--origins", "https://a.example, b"), 2, /"b".*origin|origins .*"b"/);
  saysOnly(
    await viewstamp("members", "ban", "b", "--cluster", "ws://h:1"),
    2,
    /one of list, add, remove, lift, not "ban"/,
  );
  saysOnly(await viewstamp("members", "add", "b", "--cluster", "ws://h:1"), 2, /needs the URL/);
  for (const id of ["b c", ""])
    saysOnly(await viewstamp("members", "add", id, "ws://h:2", "--cluster", "ws://h:1"), 2, /must be letters, digits/);
  for (const [name, ...wrong] of [
    ["lock", "--max-hold-ms", "0"],
    ["lock", "--max-hold-ms", "1e10"],
    ["lock", "--lock-delay-ms", "60001"],
    ["lock", "--lock-delay-ms=-1"],
    ["lock", "--timeout-ms", "soon"],
    ["lock", "--grace-ms=-1"],
    ["elect", "--max-hold-ms", "0"],
    ["elect", "--lock-delay-ms", "60001"],
    ["elect", "--grace-ms", "long"],
  ] as const) {
    const ended = await viewstamp(name, "door", "--cluster", "ws://127.0.0.1:9", ...wrong, "--", "true");
    saysOnly(ended, 2, new RegExp(`${wrong[0].split("=")[0]} must be a number`));
  }
  const both = ["--shared", "--lock-delay-ms", "5", "--", "true"];
  saysOnly(await viewstamp("lock", "door", "--cluster", "ws://127.0.0.1:9", ...both), 2, /cannot be used together/);
});

program("continues when standard error is closed", async () => {
  assert.is(await unheard("stderr", "lock", "door", "--", "true"), 2);
});

program("log verify reports corruption in its exit code when standard output is closed", async () => {
  const directory = join(folder, "unread");
  mkdirSync(directory);
  writeFileSync(join(directory, "log-00000001"), "this is no log, and has never been one");
  assert.is(await unheard("stdout", "log", "verify", directory), 6);
});

program("refuses a time limit beyond which timers fire at once", async () => {
  for (const command of [
    ["status"],
    ["locks"],
    ["steal", "x"],
    ["get", "k"],
    ["snapshot", "save", join(folder, "none")],
  ]) {
    const late = await viewstamp(...command, "--cluster", "ws://127.0.0.1:1", "--timeout-ms", String(2 ** 31));
    saysOnly(late, 2, /--timeout-ms must be a number from 1 to 2147483647/);
  }
});

program("reports an unreachable cluster", async () => {
  const nobody = ["--cluster", await freeUrl()];
  const status = await viewstamp("status", ...nobody);
  assert.is(status.code, 3);
  assert.match(status.out, "unreachable");
  assert.match(status.out, /^no node answers\n/);
  saysOnly(await viewstamp("put", "k", "v", ...nobody, "--timeout-ms", "300"), 3, /./);
  saysOnly(await viewstamp("members", "lift", "b", ...nobody, "--timeout-ms", "300"), 3, /./);
});

program("dev runs a whole cluster in one process, until it is told to stop", async () => {
  saysOnly(await viewstamp("dev", "--nodes", "10"), 2, /from 1 to 9, not "10"/);
  saysOnly(await viewstamp("dev", "--port", "65534"), 2, /from 0 to 65533, not "65534"/);
  const url = await freeUrl();
  const data = join(folder, "dev");
  const port = new URL(url).port;
  const cluster = start(
    "dev",
    "--nodes",
    "1",
    "--port",
    port,
    "--data",
    data,
    "--origins",
    "https://a.example",
    "--json",
  );
  await within(
    "it takes requests",
    cluster.waitFor(({ event }) => event === "active"),
  );
  assert.is((await viewstamp("put", "k", "v", "--cluster", url, ...PATIENTLY)).code, 0);
  assert.is((await viewstamp("health", "--cluster", url, ...PATIENTLY)).code, 0);
  assert.ok(readdirSync(join(data, "a")).length > 0);
  for (const origin of ["http://localhost:5173", "http://127.0.0.1:3000", "https://a.example"])
    assert.is(await pageOutcome(url, origin), "open", origin);
  assert.is(await pageOutcome(url, "https://b.example"), "Unexpected server response: 403");
  saysOnly(await viewstamp("dev", "--nodes", "1", "--port", port), 1, /in use/);
  cluster.signal("SIGTERM");
  assert.is((await within("it stops", cluster.exited)).code, 0, cluster.complaints);
});

program("as a process, prints one error message and sets the exit code", async () => {
  const child = start("serve", "--id", "a", "--colour");
  assert.is((await within("it ends", child.exited)).code, 2);
  assert.match(child.complaints, "viewstamp: unknown option --colour");
  assert.is(child.facts.length, 0);
});

program("serves, puts, gets, prints its status, and stops gracefully", async () => {
  const data = join(folder, "data");
  const [url, node] = await serve("--data", data);
  const cluster = ["--cluster", url, ...PATIENTLY];
  const put = await viewstamp("put", "color", "green", ...cluster);
  assert.is(put.code, 0, put.err);
  assert.match(put.out, /^\d+$/);
  assert.equal(await viewstamp("get", "color", ...cluster), { code: 0, out: "green", err: "" });
  const asJson = JSON.parse((await viewstamp("get", "color", "--local", "--json", ...cluster)).out);
  assert.equal(asJson, { key: "color", value: "green", version: Number(put.out) });
  saysOnly(await viewstamp("get", "shape", ...cluster), 5, /no key "shape"/);
  const status = JSON.parse((await viewstamp("status", "--json", ...cluster)).out);
  assert.ok(status.serving);
  assert.equal(status.members, ["a"]);
  assert.match(
    (await viewstamp("status", "--cluster", `a=${url}`, ...PATIENTLY)).out,
    /view \d+: members a, primary a, serving/,
  );

  const occupied = await viewstamp("serve", "--id", "a", "--cluster", `a=${url}`, "--memory");
  saysOnly(occupied, 1, /in use|taken/);
  assert.is(occupied.err.split("\n").length, 1, "why it did not start is said once");
  const elsewhere = ["serve", "--id", "a", "--cluster", `a=${await freeUrl()}`];
  saysOnly(await viewstamp(...elsewhere, "--data", data), 1, /in use|running|belongs/);
  const file = join(folder, "file");
  writeFileSync(file, "");
  saysOnly(await viewstamp(...elsewhere, "--data", join(file, "x")), 1, /file/);

  node.signal("SIGTERM");
  assert.is((await within("it stops", node.exited)).code, 0, node.complaints);
  assert.is(node.facts.at(-1)?.event, "stopped");
});

program("runs a command while it holds a lock, and stops it when the lock is lost", async () => {
  const [url, node] = await oneNode();
  const written = join(folder, "written");
  const door = (...command: string[]) =>
    viewstamp("lock", "door", "--cluster", url, "--ttl-ms", "1000", "--", ...command);
  const shell = (script: string) => door("sh", "-c", `echo $VIEWSTAMP_LOCK $VIEWSTAMP_TOKEN > ${written}; ${script}`);
  const token = () => BigInt(readFileSync(written, "utf8").trim().split(" ")[1]!);
  assert.is((await shell("exit 7")).code, 7);
  assert.match(readFileSync(written, "utf8"), /^door \d+\n$/);
  const first = token();
  assert.is((await shell("kill -TERM $$")).code, 128 + 15);
  assert.ok(token() > first, "tokens rise");
  saysOnly(await door("no-such-command"), 127, /cannot run no-such-command/);
  rmSync(written);
  const lost = shell("exec sleep 600");
  await contentOf(written);
  await node.stop();
  saysOnly(
    await lost,
    4,
    /the lock "door" was lost: the client's session expired, or the cluster did not confirm it in time; the command was stopped/,
  );
});

program("holds several locks for a command, and passes all their tokens", async () => {
  const [url] = await oneNode();
  const cluster = ["--cluster", url];
  const written = join(folder, "tokens");
  const script = `echo "$VIEWSTAMP_LOCK $VIEWSTAMP_TOKEN $VIEWSTAMP_TOKENS" > ${written}`;
  const locks = await connectLocks({ cluster: [url] });
  const held = await locks.acquire("the window");
  const names = ["door", "the window", "door"];
  const refused = await viewstamp("lock", ...names, "--if-available", ...cluster, "--", "sh", "-c", script);
  saysOnly(refused, 8, /one of the locks "door" … \(3\) is held, or others are waiting for it/);
  const waiter = viewstamp("lock", ...names, ...cluster, "--", "sh", "-c", script);
  await until("it waits for both", async () => (await locks.query()).pending.length === 2);
  await held.release();
  assert.is((await waiter).code, 0);
  const [name, token, tokens] = readFileSync(written, "utf8")
    .trim()
    .split(/ (.*?) (.*)/s);
  const all = JSON.parse(tokens!) as Record<string, string>;
  assert.equal(Object.keys(all), ["door", "the window"]);
  assert.equal([name, token], ["door", all["door"]]);
  assert.ok(BigInt(all["the window"]!) > held.token);
  assert.equal((await locks.query()).held, []);
  await locks.close();
});

program("can skip the wait, share a lock, and stop a command that holds it too long", async () => {
  const [url] = await oneNode();
  const door = (...rest: string[]) => viewstamp("lock", "door", "--cluster", url, "--if-available", ...rest);
  const locks = await connectLocks({ cluster: [url] });
  const lock = await locks.acquire("door", { mode: "shared" });
  saysOnly(await door("--", "true"), 8, /the lock "door" is held, or others are waiting for it/);
  assert.is((await door("--shared", "--", "sh", "-c", "exit 7")).code, 7);
  await lock.release();
  const late = await door("--max-hold-ms", "200", "--", "sh", "-c", "exec sleep 600");
  saysOnly(late, 4, /the lock "door" reached --max-hold-ms; the command was stopped/);
  assert.is((await door("--", "sh", "-c", "exit 7")).code, 7);
  await locks.close();
});

program("releases the lock even if a signal arrives after the command has exited", async () => {
  const [url, node] = await serve("--memory");
  const script = `kill -STOP ${node.pid}; echo '{"event":"done","pid":'$$'}'`;
  const holder = start("lock", "door", "--cluster", url, ...LONG_TTL, "--", "sh", "-c", script);
  const { pid } = await within(
    "the command is done",
    holder.waitFor(({ event }) => event === "done"),
  );
  await until("the command has exited", () => !isAlive(Number(pid)));
  holder.signal("SIGTERM");
  node.signal("SIGCONT");
  assert.is((await within("it ends", holder.exited)).code, 0, holder.complaints);
  await using locks = await connectLocks({ cluster: [url], ...PATIENT_CLIENT });
  await until("the lock is free", async () => (await locks.query()).held.length === 0);
});

program("a signal while the lock is held ends the command, not viewstamp", async () => {
  const [url] = await oneNode();
  const { off } = process;
  const before = process.listenerCount("SIGTERM");
  let unheeded = 0;
  process.off = (...what) => {
    off.apply(process, what);
    if (what[0] === "SIGTERM" && process.listenerCount("SIGTERM") === before) unheeded++;
    return process;
  };
  try {
    assert.is((await viewstamp("lock", "door", "--cluster", url, "--", "true")).code, 0);
  } finally {
    process.off = off;
  }
  assert.is(unheeded, 1, "only in the end");
});

program("grants the next waiter when a signal ends the wait for a lock", async () => {
  const [url] = await oneNode();
  const door = (...rest: string[]) => ["lock", "door", "--cluster", url, ...LONG_TTL, ...rest];
  const script = 'echo \'{"event":"held"}\'; exec sleep 600';
  const holder = start(...door("--", "sh", "-c", script));
  await within(
    "the door is held",
    holder.waitFor(({ event }) => event === "held"),
  );
  saysOnly(await viewstamp(...door("--timeout-ms", "200", "--", "true")), 3, /door/);
  const waiter = start(...door("--", "true"));
  const locks = await connectLocks({ cluster: [url] });
  const stands = async () => (await locks.query()).pending.some(({ owner }) => owner.endsWith(` ${waiter.pid}`));
  await until("it waits", stands);
  waiter.signal("SIGTERM");
  assert.is((await within("it gives up", waiter.exited)).code, 128 + 15);
  await until("it has left the queue", async () => (await locks.query()).pending.length === 0);
  await locks.close();
  holder.signal("SIGTERM");
  assert.is((await within("the command ends", holder.exited)).code, 128 + 15);
  assert.is((await viewstamp(...door("--", "true"))).code, 0);
});

function saysOnlyBeside({ code, out, err }: Ended, expected: string, text: RegExp): void {
  assert.equal([code, out], [0, expected], err);
  assert.match(err, text);
}

program("a node keeps running when its log is no longer read", async () => {
  const url = await freeUrl();
  const args = ["--id", "a", "--cluster", `a=${url}`, "--memory", "--json", "--with-parent"];
  const node = await startUnread("serve", ...args);
  const serves = async () =>
    /members a, primary a, serving/.test((await viewstamp("status", "--cluster", url, ...PATIENTLY)).out);
  await until("it serves", serves);
  // A peer that sends something other than a hello is worth a log line.
  const stranger = new WebSocket(url);
  stranger.on("open", () => stranger.send("who is there?"));
  await within("it cuts the stranger off", once(stranger, "close"));
  assert.ok(await serves());
  const ended = once(node, "exit");
  // Not by the child's own `kill`, after which Deno says that it was killed, however it ended.
  process.kill(node.pid!, "SIGTERM");
  assert.equal(await within("it stops", ended), [0, null]);
});

program("changes the membership", async () => {
  const [alone] = await oneNode();
  saysOnly(
    await viewstamp("members", "add", "b", await freeUrl(), "--cluster", alone),
    1,
    /started with only itself in its cluster list; restart it with the full list/,
  );
  const [url, beside, added] = [await freeUrl(), await freeUrl(), await freeUrl()];
  const listed = { a: url, b: beside };
  const [node] = await Promise.all(["a", "b"].map((id) => startNode({ id, cluster: listed })));
  const isActive = (wanted: number) =>
    until(`view ${wanted} is active`, () => node!.status().then(({ vid, active }) => active && vid === wanted));
  await isActive(1);
  const cluster = ["--cluster", url];
  saysOnlyBeside(await viewstamp("members", "lift", "z", ...cluster), "view 1", /z was not barred/);
  assert.equal(JSON.parse((await viewstamp("members", "lift", "z", "--json", ...cluster)).out), { vid: 1 });
  saysOnlyBeside(await viewstamp("members", "add", "c", added, ...cluster), "view 2", /^viewstamp: invited c; /);
  assert.match((await viewstamp("members", "list", ...cluster)).out, new RegExp(`^c +invited +${added}$`, "m"));
  await startNode({ id: "c", cluster: listed, listen: added });
  await isActive(3);
  const status = await viewstamp("status", ...cluster);
  assert.match(status.out, /view 3: members a b c, primary a, serving/, status.out);
  assert.match(status.out, new RegExp(`c +backup .*${added}`), "status finds nodes that were not named");
  const change = (...args: string[]) => viewstamp("members", ...args, ...cluster);
  saysOnlyBeside(await change("add", "c", added), "view 3", /c was already a node of the cluster/);
  saysOnlyBeside(await change("remove", "c"), "view 4", /removed c; that id is now barred/);
  saysOnlyBeside(await change("remove", "c"), "view 4", /c was already removed/);
  saysOnlyBeside(await change("remove", "z"), "view 5", /the cluster had no node z/);
  saysOnlyBeside(await change("lift", "z"), "view 6", /z is no longer barred/);
});

program("accepts connections from web pages only if --origins lists them", async () => {
  const [url] = await serve("--memory", "--origins", "https://a.example, https://b.example");
  assert.is(await pageOutcome(url, "https://b.example"), "open");
  for (const origin of ["https://c.example", "http://localhost:5173"])
    assert.is(await pageOutcome(url, origin), "Unexpected server response: 403");
});

program.after.each(cleanUp);

program.run();
