// `locks`, `elect` and `steal` against a real node.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { commands } from "../../src/cli/command-list.ts";
import { reportLongWait } from "../../src/cli/lock-wait.ts";
import { locksJson, locksTable } from "../../src/cli/output/locks-report.ts";
import { runCli } from "../../src/cli/run.ts";
import { type ClusterLocks, connectLocks } from "../../src/entry/locks.ts";
import { Child } from "../harness/child.ts";
import type { Fact } from "../harness/control.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { root, thisRuntime } from "../runtimes.ts";
import { recordingTerminal } from "./recording-terminal.ts";
import { cleanUp, folder, freeUrl, LONG_TTL, oneNode, PATIENTLY, saysOnly, start, viewstamp } from "./support.ts";

interface Listed {
  readonly locks: readonly {
    readonly name: string;
    readonly held: readonly { readonly owner: string; readonly token: string; readonly mode: string }[];
    readonly waiting: readonly { readonly owner: string }[];
  }[];
}

const program = suite("viewstamp and locks");

/** Names, then owners of holders and of waiters. */
function inShort({ locks }: Listed): string[] {
  return locks.map(({ name, held, waiting }) =>
    [name, ...held.map(({ owner }) => owner), ":", ...waiting.map(({ owner }) => owner)].join(" "),
  );
}

/** Waits for what the command says next, from the fact of this number on. */
function sayingsOf(child: ReturnType<typeof start>): (what: string, since: number) => Promise<Fact> {
  return (what, since) =>
    within(
      `it says ${what}`,
      child.waitFor(({ event }) => event === what, since),
    );
}

async function untilPending(locks: ClusterLocks, pending: number): Promise<void> {
  const holds = async () => (await locks.query()).pending.length === pending;
  await until(`${pending} requests wait`, holds);
}

onPacedClock(program);

program("names the holder to a waiting lock or elect", async () => {
  const [url] = await oneNode();
  const ann = await connectLocks({ cluster: [url], owner: "ann", cache: false });
  const held = [await ann.acquire("door"), await ann.acquire("chief")];
  const waits = [
    ["lock", "door"],
    ["elect", "chief"],
  ].map(async ([command, name], index) => {
    const { terminal, messages } = recordingTerminal();
    const ended = runCli([command, name, "--cluster", url, "--", "true"], commands, terminal, {});
    await until(`the wait for ${name} is reported`, () => messages.length);
    assert.match(messages[0], new RegExp(`^viewstamp: waiting for the lock "${name}": held by ann for \\d+\\.\\ds$`));
    await held[index]!.release();
    assert.is(await within("it runs its command", ended), 0);
    assert.is(messages.join().match(/waiting for/g)?.length, 1, "once");
  });
  await Promise.all(waits);
  await ann.close();
});

program("a wait asks only about its own locks, and disturbs no cache", async () => {
  const asked = new Promise<{ names: string[]; showsKept: boolean }>((resolve) => {
    const query = (options: never) => new Promise(() => resolve(options));
    reportLongWait({ query } as unknown as ClusterLocks, ["door", "gate"], recordingTerminal().terminal);
  });
  const { names, showsKept } = await within("it asks", asked);
  assert.equal([names, showsKept], [["door", "gate"], true]);
});

program("lists holders and waiters, and steals", async () => {
  const [url] = await oneNode();
  const cluster = ["--cluster", url];
  assert.equal(JSON.parse((await viewstamp("locks", "--json", ...cluster)).out), { event: "locks", locks: [] });
  saysOnly(await viewstamp("steal", "door", ...cluster), 5, /nobody holds "door"/);
  const [ann, bob] = await Promise.all(["ann", "bob"].map((owner) => connectLocks({ cluster: [url], owner })));
  const held = await ann!.acquire("door");
  const window = await ann!.acquire("a window", { mode: "shared" });
  const next = bob!.acquire("door");
  await untilPending(ann!, 1);
  const { out } = await viewstamp("locks", "--json", ...cluster);
  const listed = JSON.parse(out) as Listed;
  assert.equal(inShort(listed), ["a window ann :", "door ann : bob"]);
  assert.is(listed.locks[1]?.held[0]?.token, String(held.token));
  assert.is(listed.locks[0]?.held[0]?.mode, "shared");
  const table = (await viewstamp("locks", "d", ...cluster)).out.split("\n");
  assert.is(table.length, 3, "the other lock does not begin so");
  assert.match(table[1]!, new RegExp(`^door +held +exclusive +\\d+\\.\\ds +${held.token} +1 waiting +\\S+ +ann$`));
  assert.match(table[2]!, /^door +waiting #1 +exclusive +\d+\.\ds +- +\S+ +bob$|^door +waiting #1 .* bob$/);
  const printed = await viewstamp("steal", "a window", "--json", ...cluster);
  const robbed = JSON.parse(printed.err + printed.out);
  assert.equal([robbed.name, robbed.robbed[0].owner, robbed.robbed[0].mode], ["a window", "ann", "shared"]);
  assert.is(robbed.robbed[0].token, String(window.token));
  const stolen = await viewstamp("steal", "door", ...cluster);
  assert.is(stolen.code, 0, stolen.err);
  assert.is(stolen.err, 'viewstamp: stole "door" from ann, and released it');
  assert.match(stolen.out, new RegExp(`^door exclusive \\S+ ann \\d+\\.\\ds ${held.token}$`));
  assert.ok((await within("bob has the door", next)).token > held.token);
  await within(
    "ann hears of it",
    new Promise<void>((heard) => {
      if (held.signal.aborted) heard();
      else held.signal.addEventListener("abort", () => heard());
    }),
  );
  await window.release();
  await Promise.all([ann!.close(), bob!.close()]);
});

program("steals with --token only from the holder that has it", async () => {
  const [url] = await oneNode();
  const steal = (token) => viewstamp("steal", "door", "--token", `${token}`, "--cluster", url);
  await using ann = await connectLocks({ cluster: [url], owner: "ann" });
  const [first, second] = await Promise.all([1, 2].map(() => ann.acquire("door", { mode: "shared" })));
  assert.match((await steal(first.token)).out, new RegExp(`^door shared \\S+ ann \\S+ ${first.token}$`));
  saysOnly(await steal(first.token), 5, /is not held with token \d+, so nothing was stolen/);
  assert.is((await steal("1e3")).code, 2);
  assert.equal(
    (await ann.query()).held.map(({ token }) => token),
    [second.token],
  );
});

program("steals a lock, and does not mistake a semaphore of the same name for it", async () => {
  const [url] = await oneNode();
  const ann = await connectLocks({ cluster: [url], owner: "ann" });
  const permit = await ann.semaphore("door", 2).acquire();
  saysOnly(await viewstamp("steal", "door", "--cluster", url), 5, /nobody holds "door" as a lock; the permits/);
  const held = await ann.acquire("door");
  const { out } = await viewstamp("steal", "door", "--cluster", url);
  assert.match(out, new RegExp(`^door exclusive \\S+ ann \\d+\\.\\ds ${held.token}$`));
  permit.assertHeld();
  await ann.close();
});

program("explains a lock that has waiters but no holder, and names the holders that a steal preempts", async () => {
  const [url] = await oneNode();
  const run = (command: string, ...args: string[]) => viewstamp(command, "--cluster", url, ...args);
  await using ann = await connectLocks({ cluster: [url], owner: "ann" });
  await using other = await connectLocks({ cluster: [url] });
  for (const client of [ann, other]) await client.acquire("b", { mode: "shared" });
  await using waiter = await connectLocks({ cluster: [url] });
  const both = waiter.acquireAll(["a", "b"]);
  await untilPending(ann, 2);
  assert.match((await run("locks", "a")).err, /^viewstamp: nobody holds "a", .* session [\d.]+, also waits for "b"$/);
  assert.equal([(await run("locks", "b")).err, (await run("locks", "--json")).err], ["", ""]);
  saysOnly(await run("steal", "a"), 5, /nobody holds "a", .* may need other locks too; see viewstamp locks/);
  saysOnly(await run("lock", "a", "--timeout-ms", "2500", "--", "true"), 3, /"a" was not granted within 2500 ms$/);
  assert.match((await run("steal", "b")).err, 'stole "b" from 2 holders');
  await both;
  assert.match((await run("steal", "a")).err, /stole "a" from session [\d.]+,/);
});

program("refuses an unusable --interval-ms", async () => {
  const nobody = ["--cluster", "ws://127.0.0.1:1"];
  const idle = await viewstamp("locks", "--interval-ms", "20", ...nobody);
  assert.is(idle.code, 2);
  assert.match(idle.err, "--interval-ms requires --watch");
  assert.is((await viewstamp("locks", "--watch", "--interval-ms", String(2 ** 31), ...nobody)).code, 2);
});

program("watches until it is interrupted", async () => {
  const [url] = await oneNode();
  const watcher = start("locks", "--watch", "--json", "--interval-ms", "3600000", "--cluster", url, ...PATIENTLY);
  const shows = (wanted: string[]): Promise<Fact> =>
    within(
      `the watcher shows ${wanted}`,
      watcher.waitFor((fact) => String(inShort(fact as unknown as Listed)) === String(wanted), watcher.facts.length),
    );
  await shows([]);
  const ann = await connectLocks({ cluster: [url], owner: "ann" });
  const seen = shows(["door ann :"]);
  const lock = await ann.acquire("door");
  await seen;
  const gone = shows([]);
  await lock.release();
  await gone;
  assert.is(watcher.facts.length, 3, "only changes are shown");
  watcher.signal("SIGINT");
  assert.is((await within("it ends", watcher.exited)).code, 0, watcher.complaints);
  await ann.close();
});

program("redraws the ages at a terminal, even if no request changes", async () => {
  const [url] = await oneNode();
  const ann = await connectLocks({ cluster: [url], owner: "ann" });
  await ann.acquire("door");
  const { terminal, data, messages } = recordingTerminal();
  const { isTTY } = process.stdout;
  process.stdout.isTTY = true;
  try {
    const watching = runCli(["locks", "--watch", "--interval-ms", "20", "--cluster", url], commands, terminal);
    const drawn = async (): Promise<void> => {
      while (data.filter((text) => text === "\x1b[H\x1b[2J").length < 3) {
        await new Promise((again) => setTimeout(again, 5));
      }
    };
    await within("it is drawn three times", drawn()).finally(() => process.emit("SIGINT"));
    assert.is(await within("it ends", watching), 0, messages.join());
  } finally {
    process.stdout.isTTY = isTTY;
  }
  await ann.close();
});

program("gives up after --timeout-ms, also when a client that caches locks does not answer", async () => {
  const [url] = await oneNode();
  const holder = new Child("holder", thisRuntime(), join(root, "test/cli/caching-holder.ts"), [url]);
  await within(
    "it holds the lock",
    holder.waitFor(({ event }) => event === "held"),
  );
  holder.signal("SIGSTOP");
  try {
    for (const command of [["locks"], ["steal", "door"]]) {
      const { code, err } = await viewstamp(...command, "--timeout-ms", "500", "--cluster", url);
      assert.is(code, 3, err);
    }
  } finally {
    holder.signal("SIGCONT");
    holder.signal("SIGTERM");
    await within("it ends", holder.exited);
  }
});

program("elect --timeout-ms limits the first connection, but not the wait to be elected", async () => {
  const elect = (url: string) => ["elect", "chief", "--timeout-ms", "2000", "--cluster", url, "--", "true"];
  saysOnly(await viewstamp(...elect(await freeUrl())), 3, /ws:\/\/127/);
  const [url] = await oneNode();
  await using locks = await connectLocks({ cluster: [url] });
  const held = await locks.acquire("chief");
  const candidate = viewstamp(...elect(url));
  await untilPending(locks, 1);
  await until("the limit has passed", async () => (await locks.query()).pending[0].ageMs > 2500);
  await held.release();
  assert.is((await candidate).code, 0);
});

program("runs a command while elected, and again after a loss", async () => {
  const [url] = await oneNode();
  const script = 'echo "{\\"event\\":\\"$VIEWSTAMP_ELECTION\\",\\"term\\":\\"$VIEWSTAMP_TERM\\"}"; exec sleep 600';
  const elect = ["elect", "chief", "--cluster", url, ...LONG_TTL];
  const candidate = start(...elect, "--owner", "first", "--", "sh", "-c", script);
  const says = sayingsOf(candidate);
  const first = await says("chief", 0);
  const locks = await connectLocks({ cluster: [url] });
  assert.equal(
    (await locks.query()).held.map(({ name, owner, token }) => [name, owner, String(token)]),
    [["chief", "first", first["term"]]],
  );
  assert.is((await viewstamp("steal", "chief", "--cluster", url)).code, 0);
  const second = await says("chief", 1);
  assert.ok(BigInt(second["term"] as string) > BigInt(first["term"] as string));
  await until("the reason is reported", () =>
    /the leadership of "chief" was lost: it was stolen by another request; the command was stopped/.test(
      candidate.complaints,
    ),
  );

  const waiter = start(...elect, "--", "true");
  await untilPending(locks, 1);
  waiter.signal("SIGTERM");
  assert.is((await within("the waiter ends", waiter.exited)).code, 128 + 15);
  await untilPending(locks, 0);
  candidate.signal("SIGTERM");
  assert.is((await within("the leader ends", candidate.exited)).code, 128 + 15);
  assert.is((await viewstamp(...elect, "--", "sh", "-c", "exit 7")).code, 7, "another can be elected at once");
  const wrong = await viewstamp(...elect, "--", "no-such-command");
  assert.is(wrong.code, 127);
  assert.match(wrong.err, /cannot run no-such-command/);
  await locks.close();
});

program("leaves the queue when its terminal is gone", async () => {
  const [url] = await oneNode();
  const locks = await connectLocks({ cluster: [url] });
  const held = await locks.acquire("door");
  const how = ["--cluster", url, ...LONG_TTL, "--", "true"];
  const waiters = [start("lock", "door", ...how), start("elect", "door", ...how)];
  await within("both wait", untilPending(locks, 2));
  for (const waiter of waiters) waiter.signal("SIGHUP");
  for (const waiter of waiters) {
    assert.is((await within("a waiter ends", waiter.exited)).code, 128 + 1);
  }
  await within("no request waits", untilPending(locks, 0));
  await held.release();
  await locks.close();
});

program("SIGHUP goes to the leader's command, and does not end the candidacy", async () => {
  const [url] = await oneNode();
  const script = `say() { echo '{"event":"'$1'"}'; }; trap 'say again' HUP; say leads; while :; do sleep 0.05; done`;
  const candidate = start("elect", "chief", "--cluster", url, ...LONG_TTL, "--", "sh", "-c", script);
  const says = sayingsOf(candidate);
  await says("leads", 0);
  candidate.signal("SIGHUP");
  await says("again", 1);
  assert.is((await viewstamp("steal", "chief", "--cluster", url)).code, 0);
  await says("leads", 2);
  candidate.signal("SIGTERM");
  await within("it ends", candidate.exited);
});

program("leads for --max-hold-ms, and is elected again", async () => {
  const [url] = await oneNode();
  const script = 'echo "{\\"event\\":\\"term\\",\\"term\\":\\"$VIEWSTAMP_TERM\\"}"; exec sleep 600';
  const candidate = start(
    "elect",
    "chief",
    "--cluster",
    url,
    ...LONG_TTL,
    "--max-hold-ms",
    "300",
    "--",
    "sh",
    "-c",
    script,
  );
  const says = sayingsOf(candidate);
  const first = await says("term", 0);
  const second = await says("term", 1);
  assert.ok(BigInt(second["term"] as string) > BigInt(first["term"] as string));
  await until("the reason is reported", () =>
    /the leadership of "chief" reached --max-hold-ms; the command was stopped/.test(candidate.complaints),
  );
  candidate.signal("SIGTERM");
  await within("it ends", candidate.exited);
});

program("a command past its time limit holds the lock until it exits", async () => {
  const [url] = await oneNode();
  const done = join(folder, "time is up");
  const stop = `trap 'say asked; until [ -e "${done}" ]; do sleep 0.05; done; exit' TERM`;
  const script = `say() { echo '{"event":"'$1'"}'; }; ${stop}; while :; do sleep 0.05; done`;
  const limits = ["--max-hold-ms", "300", "--grace-ms", "600000", ...LONG_TTL];
  // A shell that has not set its trap by the time limit ends at once, and so does not set the scene.
  const holder = await until("a command outlasts its limit", () => {
    const child = start("lock", "door", "--cluster", url, ...limits, "--", "sh", "-c", script);
    return child
      .waitFor(({ event }) => event === "asked")
      .then(
        () => child,
        () => undefined,
      );
  });
  await using locks = await connectLocks({ cluster: [url] });
  assert.is(await locks.acquire("door", { ifAvailable: true }), null);
  writeFileSync(done, "");
  await within("the next has its turn", locks.acquire("door"));
  assert.is((await within("it ends", holder.exited)).code, 4);
});

program("a leader that is told to exit while its command is stopping does not campaign again", async () => {
  const [url] = await oneNode();
  const done = join(folder, "told to end");
  const stop = `trap 'say asked; until [ -e "${done}" ]; do sleep 0.05; done; exit' TERM`;
  const script = `say() { echo '{"event":"'$1'"}'; }; trap '' HUP; ${stop}; while :; do sleep 0.05; done`;
  const limits = ["--max-hold-ms", "300", "--grace-ms", "600000", ...LONG_TTL];
  const leader = start("elect", "chief", "--cluster", url, ...limits, "--", "sh", "-c", script);
  await sayingsOf(leader)("asked", 0);
  leader.signal("SIGHUP");
  writeFileSync(done, "");
  assert.is((await within("it ends", leader.exited)).code, 128 + 1);
});

program("stands for election again only when the command of the last term has ended", async () => {
  const [url] = await oneNode();
  const done = join(folder, "may end");
  const stop = `trap 'say asked; until [ -e "${done}" ]; do sleep 0.05; done; exit' TERM`;
  const script = `say() { echo '{"event":"'$1'"}'; }; ${stop}; say leads; while :; do sleep 0.05; done`;
  const limits = ["--grace-ms", "600000", "--lock-delay-ms", "5000", ...LONG_TTL];
  const candidate = start("elect", "chief", "--cluster", url, ...limits, "--", "sh", "-c", script);
  const says = sayingsOf(candidate);
  await says("leads", 0);
  assert.is((await viewstamp("steal", "chief", "--cluster", url)).code, 0);
  await says("asked", 1);
  const ann = await connectLocks({ cluster: [url], owner: "ann" });
  const held = await within("the lock is free", ann.acquire("chief"));
  writeFileSync(done, "");
  await untilPending(ann, 1);
  await held.release();
  await says("leads", 2);
  candidate.signal("SIGTERM");
  await within("it ends", candidate.exited);
  await ann.close();
});

program("prints unusual names without breaking lines", () => {
  const info = { mode: "exclusive", clientId: "1.2", owner: "", ageMs: 3_723_000, token: 5n } as const;
  const table = locksTable({
    held: [
      { ...info, name: "a\nb" },
      { ...info, name: "\x1b[2J" },
      { ...info, name: "\x9b2J\u202e", owner: "host 1\n\x1b[2J" },
      { ...info, name: "door", owner: "host 5 1234" },
    ],
    pending: [],
  });
  assert.is(table.length, 5);
  assert.match(table[3]!, /^"\\u009b2J\\u202e" .* 1\.2 +"host 1\\n\\u001b\[2J"$/);
  assert.match(table[4]!, /^door .* 1\.2 +host 5 1234$/);
  assert.match(table[1]!, /^"a\\nb" +held +exclusive +1h2m +5 +0 waiting +1\.2$/);
  assert.match(table[2]!, /^"\\u001b\[2J" /);
});

program("shows a semaphore apart from the lock of the same name, and a lock in its lock delay", () => {
  const info = { clientId: "1.2", owner: "", ageMs: 1000 } as const;
  const snapshot = {
    held: [
      { ...info, name: "x", mode: "exclusive" as const, token: 5n, availableInMs: 2500 },
      { ...info, name: "x", mode: "shared" as const, token: 6n, permits: 4 },
    ],
    pending: [{ ...info, name: "x", mode: "shared" as const, permits: 4 }],
  };
  const table = locksTable(snapshot);
  assert.match(table[1]!, /^x +lost, free in 2\.5s +exclusive +1\.0s +5 +0 waiting/);
  assert.match(table[2]!, /^x +held +permit of 4 +1\.0s +6 +1 waiting/);
  assert.match(table[3]!, /^x +waiting #1 +permit of 4/);
  const { locks } = JSON.parse(locksJson(snapshot)) as {
    locks: { permits?: number; held: object[]; waiting: object[] }[];
  };
  assert.equal(
    locks.map(({ permits, held, waiting }) => [permits, held.length, waiting.length]),
    [
      [undefined, 1, 0],
      [4, 1, 1],
    ],
  );
});

program.after.each(cleanUp);

program.run();
