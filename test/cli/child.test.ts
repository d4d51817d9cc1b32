// The command of `lock` and `elect`: it ends with the lock, and whatever it has started with it.
import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { runChild } from "../../src/cli/child/run.ts";
import { WindowsSupervisor } from "../../src/cli/child/windows.ts";
import { runHolding } from "../../src/cli/commands/lock.ts";
import { catchableSignals } from "../../src/cli/signals.ts";
import { ClusterLocks } from "../../src/services/locks/cluster-locks.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { root } from "../runtimes.ts";
import { FakeCore, FakeLockService } from "../services/locks/fake-lock-service.ts";
import { inTime, watch } from "../services/locks/support.ts";
import { at, folder, isAlive, print, printed, run, sleep, written } from "./child-support.ts";
import { recordingTerminal } from "./recording-terminal.ts";

test("a command that ignores SIGTERM is killed after the grace period", async () => {
  const { code, pid } = await run("deaf", `trap "" TERM; echo $$ > "$FILE"; while :; do sleep 0.1; done`, 100);
  assert.is(code, 128 + 9);
  assert.not(isAlive(pid));
});

for (const terminal of ["stdout", undefined] as const) {
  const where = terminal === undefined ? "away from a terminal" : "at a terminal";
  test(`descendants end with the command, even if they ignore the signal, ${where}`, async () => {
    for (const [name, deaf] of [
      ["heeding", ""],
      ["deaf", `trap "" TERM;`],
    ]) {
      const script = `sh -c '${deaf} echo $$ > "$FILE"; exec sleep 600'; echo never`;
      const { pid } = await at(terminal, () => run(`${name} ${where}`, script, 300));
      const wasAlive = isAlive(pid);
      if (wasAlive) process.kill(pid, "SIGKILL");
      assert.not(wasAlive, name);
    }
  });
}

for (const terminal of ["stdout", undefined] as const)
  for (const [outcome, graceMs] of [
    ["gets SIGTERM", 600_000],
    ["ends with all its descendants", 300],
  ] as const)
    test(`a killed holder's command ${outcome}, with a terminal on ${terminal}`, async () => {
      const file = join(folder, `orphans ${terminal} ${graceMs}`);
      // An orphan, a child in a session of its own, and a child without the marker. Only the command heeds SIGTERM.
      const deaf = (name) => `sh -c 'trap "" TERM; echo $$ > "$0"; exec sleep 600' "$FILE.${name}"`;
      const script = `trap 'echo told > "$FILE.told"; exit' TERM; (${deaf("orphan")} &); setsid ${deaf("apart")} &
      env -i PATH="$PATH" ${deaf("bare")} & echo $$ > "$FILE.command"; wait`;
      const program = `import { runChild } from "./src/cli/child/run.ts"; process.stdout.isTTY = ${terminal !== undefined};
      void runChild(["sh", "-c", process.env.SCRIPT], { env: {}, graceMs: 300, orphanGraceMs: ${graceMs}, print: console.error });
      console.log("watched");`;
      const env = { ...process.env, FILE: file, SCRIPT: script };
      const holder = spawn("node", ["--conditions=viewstamp-source", "--input-type=module", "-e", program], {
        env,
        cwd: root,
      });
      const names = ["command", "orphan", "apart", "bare"];
      const pids = (await within("the processes", Promise.all(names.map((name) => written(`${file}.${name}`))))).map(
        Number,
      );
      try {
        await within("the watchdog", new Promise((resolve) => holder.stdout.once("data", resolve)));
        holder.kill("SIGKILL");
        if (graceMs === 300) await until("all of them have ended", () => !pids.some(isAlive));
        else assert.is(await written(`${file}.told`), "told");
      } finally {
        for (const pid of pids.filter(isAlive)) process.kill(pid, "SIGKILL");
      }
    });

// `timeout` moves itself and its work to a process group of their own.
const WORK = `trap 'echo told > "$FILE.told"; exit' TERM; echo $$ > "$FILE"; while :; do sleep 0.05; done`;
const OTHER_GROUPS = {
  "a shell that dies": `timeout 600 sh -c "$WORK"; echo never`,
  "a shell whose trap waits for the work": `trap exit TERM; timeout 600 sh -c "$WORK"; echo never`,
  "a parent that is gone": `(timeout 600 sh -c "$WORK" &); sleep 600`,
};

for (const [name, script] of Object.entries(OTHER_GROUPS))
  for (const end of ["is killed", "loses its lock"])
    test(`work in another process group gets SIGTERM when the holder ${end}, under ${name}`, async () => {
      const file = join(folder, `${name}, ${end}`);
      // Under a shell that stays, the signal is due halfway through the grace period. The holder's timer and the
      // watchdog's first `sleep` skip that half, and the second half outlasts the test.
      const needsHalf = script.startsWith("trap");
      const tools = mkdtempSync(join(folder, "tools-"));
      const skipping = `#!/bin/sh\n[ "$1" = 300 ] && mkdir "$0.skipped" || exec /bin/sleep "$@"`;
      if (needsHalf) writeFileSync(join(tools, "sleep"), skipping, { mode: 0o755 });
      const program = `import { runChild } from "./src/cli/child/run.ts"; const { setTimeout } = globalThis;
        if (${needsHalf}) globalThis.setTimeout = (callback, ms) => setTimeout(callback, ms === 300_000 ? 0 : ms);
        const lost = new AbortController();
        const options = { env: {}, signal: lost.signal, graceMs: 600_000, orphanGraceMs: 600_000, print: console.error };
        void runChild(["sh", "-c", process.env.SCRIPT], options);
        process.once("message", () => (lost.abort(), process.disconnect())).send("watched");`;
      const env = { ...process.env, FILE: file, SCRIPT: script, WORK, PATH: `${tools}:${process.env.PATH}` };
      const stdio = ["ignore", "ignore", "ignore", "ipc"] as const;
      const holder = spawn("node", ["--conditions=viewstamp-source", "--input-type=module", "-e", program], {
        env,
        cwd: root,
        stdio,
      });
      await within("the watchdog", new Promise((resolve) => holder.once("message", resolve)));
      const pid = Number(await written(file));
      try {
        if (end === "is killed") holder.kill("SIGKILL");
        else holder.send("lost");
        await until("the work has ended", () => !isAlive(pid));
        assert.is(readFileSync(`${file}.told`, "utf8"), "told\n");
      } finally {
        if (isAlive(pid)) process.kill(pid, "SIGKILL");
      }
    });

test("a stopped command is over only when its descendants have exited", async () => {
  const file = join(folder, "last words");
  const worker = `trap 'sleep 0.3; echo last > "$FILE.last"; exit' TERM; echo ready > "$FILE"; while :; do sleep 0.05; done`;
  const env = { FILE: file, WORKER: worker };
  const never = new AbortController().signal;
  await at(undefined, async () => {
    const command = ["sh", "-c", `sh -c "$WORKER"; echo never`];
    const ended = runChild(command, { env, signal: never, graceMs: 600_000, print });
    await written(file);
    process.emit("SIGTERM");
    assert.is((await within("the command ends", ended)).code, 128 + 15);
  });
  assert.is(readFileSync(`${file}.last`, "utf8"), "last\n");
});

test("a command that survives a signal and later exits normally leaves its descendants running", async () => {
  const file = join(folder, "left behind");
  const script = `trap : QUIT; (trap "" QUIT; echo ready > "$FILE.2"; exec sleep 600) & echo $! > "$FILE"; while [ ! -e "$FILE.end" ]; do sleep 0.02; done`;
  const never = new AbortController().signal;
  await at(undefined, async () => {
    const ended = runChild(["sh", "-c", script], { env: { FILE: file }, signal: never, graceMs: 100, print });
    await written(`${file}.2`);
    const pid = Number(await written(file));
    process.emit("SIGQUIT");
    await sleep(500);
    writeFileSync(`${file}.end`, "");
    assert.is((await within("the command ends", ended)).code, 0);
    await sleep(300);
    const wasAlive = isAlive(pid);
    if (wasAlive) process.kill(pid, "SIGKILL");
    assert.ok(wasAlive);
  });
});

test("after SIGTERM descendants end with the command, even if it outlasts the grace period", async () => {
  const file = join(folder, "slow to end");
  const script = `trap "sleep 0.5; exit 0" TERM; (trap "" TERM; echo ready > "$FILE.2"; exec sleep 600) & echo $! > "$FILE"; while :; do sleep 0.02; done`;
  const never = new AbortController().signal;
  await at(undefined, async () => {
    const ended = runChild(["sh", "-c", script], { env: { FILE: file }, signal: never, graceMs: 100, print });
    await written(`${file}.2`);
    const pid = Number(await written(file));
    process.emit("SIGTERM");
    await within("the command ends", ended);
    const wasAlive = isAlive(pid);
    if (wasAlive) process.kill(pid, "SIGKILL");
    assert.not(wasAlive);
  });
});

test("a command that this user may not stop is waited for, and reported at once", async () => {
  const { kill } = process;
  const lost = new AbortController();
  const command = ["sh", "-c", "sleep 0.3; exit 3"];
  const ended = runChild(command, { env: {}, signal: lost.signal, graceMs: 100, print });
  process.kill = () => {
    throw Object.assign(new Error("planted"), { code: "EPERM" });
  };
  try {
    printed.length = 0;
    lost.abort();
    assert.equal(printed, ["viewstamp: cannot stop sh: it or one of its child processes runs as another user"]);
    assert.is((await within("the command ends", ended)).code, 3);
    assert.is(printed.length, 1, "once");
  } finally {
    process.kill = kill;
  }
});

test("a lock that was stolen while the command ran is lost, also if only the release reveals that", async () => {
  const world = new FakeLockService({ cache: false });
  const core = new FakeCore(world, "1");
  const locks = new ClusterLocks(core, { cache: false });
  const held = await inTime(world, locks.acquireAll(["door"]));
  // Its core is not among the world's: it hears no notices.
  await inTime(world, world.client().locks.acquire("door", { steal: true }));
  const { terminal, messages } = recordingTerminal();
  const ended = watch(runHolding(locks, held, ["true"], { maxHoldMs: undefined, graceMs: 1 }, terminal));
  for (; !ended.isSettled; await sleep(5)) await world.clock.advance(1);
  assert.is(ended.value, 4);
  assert.equal(messages, ['viewstamp: the lock "door" was stolen while the command ran']);
});

test("a steal stops the command of lock, and says why", async () => {
  const world = new FakeLockService({ cache: false });
  const { locks } = world.client();
  const held = await inTime(world, locks.acquireAll(["door"], { lockDelayMs: 60_000 }));
  const { terminal, messages } = recordingTerminal();
  const ended = runHolding(
    locks as ClusterLocks,
    held,
    ["sleep", "600"],
    { maxHoldMs: undefined, graceMs: 1 },
    terminal,
  );
  await inTime(world, world.client().locks.acquire("door", { steal: true }));
  assert.is(await ended, 4);
  assert.match(messages.join(), "was lost: it was stolen by another request; the command was stopped");
});

test("the client's hold limit releases the lock of a command that still runs, without the lock delay", async () => {
  const world = new FakeLockService({ cache: false });
  const locks = new ClusterLocks(new FakeCore(world, "1"), { cache: false });
  const held = await inTime(world, locks.acquireAll(["door"], { maxHoldMs: 100, lockDelayMs: 5000 }));
  const next = watch(world.client().locks.acquire("door"));
  const ended = runHolding(
    locks,
    held,
    ["sleep", "600"],
    { maxHoldMs: undefined, graceMs: 1 },
    recordingTerminal().terminal,
  );
  await world.clock.advance(110);
  assert.ok(next.value);
  assert.is(await ended, 4);
});

test("a command that cannot be started has the exit code that a shell gives", async () => {
  const file = join(folder, "text");
  writeFileSync(file, "");
  const { signal } = new AbortController();
  const commands: [string, number][] = [
    ["", 127],
    [join(folder, "nothing"), 127],
    [file, 126],
    [join(file, "below"), 126],
  ];
  for (const [command, expected] of commands) {
    const { code, startError } = await runChild([command], { env: {}, signal, graceMs: 1, print });
    assert.is(code, expected, command);
    assert.not.equal(startError, "");
  }
});

test("a signal is passed on as often as it comes", async () => {
  const file = join(folder, "counted");
  const script = `n=0; trap 'n=$((n+1)); echo $n > "$FILE"' HUP QUIT; echo ready > "$FILE"; while [ $n -lt 3 ]; do sleep 0.05; done; exit 7`;
  const ended = runChild(["sh", "-c", script], {
    env: { FILE: file },
    signal: new AbortController().signal,
    graceMs: 1,
    print,
  });
  let isOver = false;
  void ended.then(() => {
    isOver = true;
  });
  assert.is(await written(file), "ready");
  for (let n = 1; n <= 3; n++) {
    process.kill(process.pid, n === 2 ? "SIGQUIT" : "SIGHUP");
    while (!isOver && readFileSync(file, "utf8").trim() !== String(n)) await sleep(5);
  }
  assert.is((await within("the command ends", ended)).code, 7);
});

/** What the command gets of a SIGINT to us, ended by a SIGTERM. */
async function interrupted(file: string, terminal: "stdout" | "stdin" | undefined): Promise<string> {
  await at(terminal, async () => {
    const script = `trap 'echo INT >> "$FILE"' INT; trap 'exit 0' TERM; echo ready > "$FILE"; while :; do sleep 0.05; done`;
    const never = new AbortController().signal;
    const ended = runChild(["sh", "-c", script], { env: { FILE: file }, signal: never, graceMs: 1, print });
    await written(file);
    for (const name of ["SIGINT", "SIGTERM"] as const) process.emit(name);
    await within("the command ends", ended);
  });
  return await written(file);
}

test("a command in the terminal's group gets one Ctrl-C, not a second one from us", async () => {
  assert.is(await interrupted(join(folder, "out"), "stdout"), "ready");
  assert.is(await interrupted(join(folder, "in"), "stdin"), "ready");
  assert.is(await interrupted(join(folder, "apart"), undefined), "ready\nINT");
});

test("every signal that can be caught is passed on", async () => {
  const names = ["USR1", "USR2", "ALRM", "WINCH", "TTIN", "TSTP", "CONT", "ABRT", "XCPU", "VTALRM", "URG", "IO"];
  for (const name of ["SIGKILL", "SIGSEGV", "SIGCHLD", "SIGPIPE"] as const) assert.not(catchableSignals.includes(name));
  const file = join(folder, "all signals");
  const traps = names.map((name) => `trap 'echo ${name} > "$FILE"' ${name};`).join(" ");
  const stop = new AbortController();
  await at(undefined, async () => {
    const script = `${traps} echo ready > "$FILE"; while :; do sleep 0.01; done`;
    const ended = runChild(["sh", "-c", script], { env: { FILE: file }, signal: stop.signal, graceMs: 1000, print });
    try {
      await written(file);
      for (const name of names) {
        writeFileSync(file, "");
        process.kill(process.pid, `SIG${name}`);
        assert.is(await written(file), name);
      }
    } finally {
      stop.abort();
      await ended;
    }
  });
});

for (const terminal of ["stdout", undefined] as const) {
  test(`a shell that dies of a passed signal leaves no worker behind (terminal: ${terminal})`, async () => {
    const file = join(folder, `orphaned ${terminal}`);
    const script = `sh -c 'echo $$ > "$FILE"; exec sleep 600'; echo never`;
    const never = new AbortController().signal;
    await at(terminal, async () => {
      const ended = runChild(["sh", "-c", script], { env: { FILE: file }, signal: never, graceMs: 1000, print });
      const worker = Number(await written(file));
      process.emit("SIGALRM");
      assert.is((await within("the command ends", ended)).code, 128 + 14);
      assert.not(isAlive(worker));
    });
  });
}

test("the command inherits the credential but not the secret", async () => {
  const file = join(folder, "inherited");
  const variables = { VIEWSTAMP_SECRET: "secret", VIEWSTAMP_SECRET_FILE: "path", VIEWSTAMP_CREDENTIAL: "credential" };
  Object.assign(process.env, variables);
  try {
    const script = 'echo "$VIEWSTAMP_SECRET$VIEWSTAMP_SECRET_FILE$VIEWSTAMP_CREDENTIAL" > "$FILE"';
    await runChild(["sh", "-c", script], {
      env: { FILE: file },
      signal: new AbortController().signal,
      graceMs: 1,
      print,
    });
  } finally {
    for (const name of Object.keys(variables)) delete process.env[name];
  }
  assert.is(await written(file), "credential");
});

test("on Windows a stopped command is over only when taskkill has ended its tree", async () => {
  const calls: string[] = [];
  let finish = (_succeeded: boolean): void => {};
  const supervisor = new WindowsSupervisor(42, assert.unreachable, (file, args) => {
    calls.push([file, ...args].join(" "));
    return new Promise((resolve) => {
      finish = resolve;
    });
  });
  supervisor.pass("SIGINT");
  assert.equal(calls, [], "the console delivers Ctrl-C");
  supervisor.stop();
  supervisor.pass("SIGHUP");
  assert.is(calls.length, 1);
  assert.match(calls[0]!, /\\System32\\taskkill\.exe \/pid 42 \/T \/F$/);
  const exited = watch(supervisor.exited());
  await sleep(0);
  assert.not(exited.isSettled);
  finish(true);
  await sleep(0);
  assert.ok(exited.isSettled);
});

test.run();
