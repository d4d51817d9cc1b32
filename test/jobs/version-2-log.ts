// A log of random calls with the results that release 0.4.0 gave for them: steps, limits, commits and `ctx.addJob`. It
// was recorded once, with `node test/jobs/version-2-log.ts`, which runs that release from git history.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { brotliCompressSync } from "node:zlib";
import * as v from "valibot";
import { decodeReply, encodeCall } from "../../src/protocol/calls.ts";
import { encodeValue } from "../../src/protocol/codec/values.ts";
import { Random } from "../../src/simulator/world/random.ts";
import { extractRelease } from "../compat/release.ts";
import type { Loose } from "./support.ts";
import { execute } from "./version-1-log.ts";

export const LOG_FILE = new URL("version-2-log.br", import.meta.url);

const VERSIONS = { kv: 2, locks: 2, reminders: 1, viewstampJobs: 2, "~system": 3 };

/** The machines of the checkout in `folder`, at the versions of 0.4.0. */
export async function machinesIn(folder: string) {
  const files = ["../mod", "machine/replicated", "gateway/system", "entry/jobs", "entry/kv", "entry/locks"];
  const modules = await Promise.all(files.map((file) => import(pathToFileURL(join(folder, "src", `${file}.ts`)).href)));
  const { command, defineMachine, replicated, withSystem, viewstampJobs, kv, locks } = Object.assign({}, ...modules);
  // The state counts the calls that returned, so a snapshot shows where `addJob` threw.
  const addJobs = (state, { queue, count, bytes, options, throws }, ctx) => {
    for (let n = 0; n < count; n++, state.added++) ctx.addJob(queue, "x".repeat(bytes), options);
    if (throws) throw new Error("on purpose");
    return state.added;
  };
  const reminders = defineMachine({
    name: "reminders",
    version: 1,
    queues: ["b", "bulk"],
    init: () => ({ added: 0, due: [] }),
    commands: {
      now: command(v.any(), addJobs),
      evenAtQuota: command(v.any(), addJobs, { grows: false }),
      inTick: command(v.any(), (state, batch) => state.due.push(batch)),
    },
    calendarDeadline: (state) => (state.due.length > 0 ? 1 : undefined),
    tick: (state, ctx) => {
      for (const batch of state.due.splice(0)) addJobs(state, batch, ctx);
    },
  });
  const machine = replicated(withSystem([kv, locks, reminders, viewstampJobs]));
  machine.begin(Object.entries(VERSIONS).map(([name, version]) => ({ name, version })));
  return machine;
}

function record(machine) {
  const random = new Random(2);
  const pick = (...choices) => random.pick(choices);
  const seldom = (...choices) => (random.chance(0.15) ? pick(...choices) : undefined);
  const value = () =>
    random.chance(0.05)
      ? "x".repeat(pick(2000, 40_000, 40_000, 66_000, 132_000))
      : pick(undefined, null, -0, "é\ud800", { 2: 1n, a: new Date(5) }, new Map([[1, new Uint8Array(300)]]));
  const log: Loose[] = [];
  const held = new Map<string, Loose[]>();
  const answers = new Map<string, number>();
  let date = Date.parse("2030-01-01T00:00:00Z");
  let session = "1.1";
  const run = (kind, call?, input?, callee = "viewstampJobs", version = VERSIONS[callee]): Loose => {
    const entry = { kind, body: call && encodeCall(callee, call, input, version).slice(), session, date };
    const { reply, digest } = execute(machine, entry, log.length + 1);
    log.push({ ...entry, digest });
    const answer: Loose = reply && decodeReply(reply);
    const label = `${call ?? kind} ${answer?.code ?? "ok"}`;
    answers.set(label, (answers.get(label) ?? 0) + 1);
    return answer?.value;
  };
  const runOptions = () => ({
    key: seldom("k", "l"),
    attempts: pick(undefined, 1, 2),
    backoffMs: pick(0, 50.5),
    priority: seldom(-1, 5),
    group: pick(undefined, undefined, "g", "h"),
    timeLimitMs: seldom(100),
    buffers: seldom("0"),
  });
  const anyId = () => pick(..."abcdefghijklmnop");
  const options = () => ({
    ...(random.chance(0.7) && runOptions()),
    ...pick({}, { id: anyId() }, { id: anyId() }, { delayMs: 70 }, { debounce: { id: "d", ms: 50, maxMs: 200 } }),
    ...(random.chance(0.05) && pick({ at: new Date(date) }, { at: date + 9 }, { parent: "p" }, { trace: "t" })),
  });
  const job = () => ({ data: value(), ...options() });

  while (log.length < 7000) {
    session = pick("1.1", "1.2", "1.3");
    const [queue, name, id] = [pick("a", "a", "b"), pick(..."stuvw"), anyId()];
    const own = held.get(session + queue) ?? [];
    const attempt = { queue, id: own.at(-1)?.id ?? id, token: own.at(-1)?.token ?? 1n };
    const add = () =>
      run("command", ...pick(["add", { queue, ...job() }], ["addMany", { queue, jobs: [job(), job()] }]));
    const work = () => {
      // One session is a worker of 0.3.0.
      const isOld = session === "1.3";
      const suspension = () =>
        pick({ type: "sleep", name, ms: pick(0, 80) }, { type: "wait", name, ms: pick(undefined, 90, 900) });
      const next = () =>
        pick(
          undefined,
          suspension(),
          suspension(),
          pick({ type: "fail" }, { type: "handBack" }, { type: "retry", ms: 30 }),
        );
      const outcomes = own.splice(0, pick(0, 2, 9)).map(({ id, token }) => ({
        id,
        token,
        ...pick(
          { ok: true, result: value() },
          { ok: false, error: "boom", ...(!isOld && { detail: seldom("stack"), next: next() }) },
        ),
      }));
      const input = {
        queue,
        worker: queue === "a" ? 1 : 2,
        outcomes,
        take: pick(0, 2, 5),
        ...(!isOld && { host: "h", progress: seldom([{ id: attempt.id, token: attempt.token, value: value() }]) }),
        ...seldom({ leave: true }, { running: [] }, { maxBytes: 400 }),
      };
      const reply = run("command", "work", input, "viewstampJobs", isOld ? 1 : 2);
      held.set(session + queue, [...own, ...(reply?.jobs ?? [])]);
      for (const { name, revision, nextAt } of reply?.due ?? [])
        run("command", "fire", { name, queue, revision, slots: [nextAt, date + 500] });
    };
    const step = () => run("command", "step", { ...attempt, name, value: value(), buffers: seldom("0") });
    const send = () => {
      const { jobs } = run("query", "list", { queue, state: "delayed", limit: 5 });
      run("command", "send", { queue, id: pick(attempt, ...jobs).id, name, value: value() });
    };
    const commit = () => {
      const input = {
        holding: random.chance(0.05) ? [{ name, session, token: 1n, release: true }] : undefined,
        checks: seldom([{ key: name, version: 0 }]),
        writes: pick(undefined, [{ key: name, value: id }], [{ key: name, delete: true }]),
        jobs: pick(undefined, [
          { queue: "b", ...job() },
          { queue, ...job() },
        ]),
        outcome: pick(undefined, { ...attempt, result: value() }),
      };
      run("command", "commit", input, "~system");
    };
    const remind = () => {
      const batch = { queue: "b", count: pick(1, 2), bytes: 3, options: options(), throws: seldom(true) };
      run("command", pick("now", "evenAtQuota", "inTick"), batch, "reminders");
    };
    const tick = () => {
      date += random.chance(0.02) ? 8 * 86_400_000 : pick(-40, 30, 100, 400);
      run("tick");
    };
    const configure = () =>
      run("command", "configure", {
        queue,
        concurrency: seldom(2, 6) ?? null,
        rate: seldom({ limit: 3, perMs: 200 }) ?? null,
        groupConcurrency: pick(undefined, null, 1),
        maxWaiting: pick(null, null, null, 3, 20),
        retention: pick(
          null,
          { done: { count: 0 } },
          { done: { count: 3 }, failed: { ms: 100 }, cancelled: { count: 2 } },
        ),
      });
    const schedule = () => {
      const timing = pick(
        { everyMs: 900, overlap: pick("skip", undefined) },
        { cron: "* * * * *", nextAt: date + 200 },
      );
      const replaces = run("query", "getSchedule", queue).schedule?.queue;
      run("command", "schedule", { name: queue, queue, replaces, data: value(), ...timing, ...runOptions() });
    };
    const manage = () =>
      run(
        "command",
        ...pick(
          [pick("cancel", "retry", "remove"), { queue, id: pick(id, attempt.id) }],
          ["follow", { queue, ids: [id, attempt.id] }],
        ),
      );
    const ask = () =>
      run(
        "query",
        ...pick(
          ["get", { queue, id: attempt.id }],
          ["list", { queue, limit: 9, newestFirst: true, search: seldom("a", "boom") }],
          ["queue", queue],
          ["queues"],
          ["schedules"],
        ),
      );
    const rare = pick(
      configure,
      configure,
      schedule,
      () => run(pick("expire", "close", "snapshot", "snapshot")),
      () => run("command", pick("pause", "resume", "resume", "resume", "resume"), queue),
      () => run("command", pick("runSchedule", "unschedule"), { name: queue, queue }),
      () => run("command", "retryAll", { queue, state: pick("failed", "cancelled"), limit: 3 }),
      () => run("command", "cancelAll", { queue, state: pick("waiting", "delayed", "blocked", "running") }),
    );
    pick(add, add, work, work, work, work, work, step, step, send, commit, remind, tick, manage, ask, rare)();
  }

  // The limits of `addJob`, in commands and in ticks: the jobs of one step, their bytes, and the backlog.
  run("command", "configure", { queue: "b", maxWaiting: null });
  run("tick");
  for (const [count, bytes] of [
    [10_001, 0],
    [45, 100_000],
    [30, 100_000],
    [30, 100_000],
  ])
    for (const call of ["inTick", "evenAtQuota"]) {
      run("command", call, { queue: "bulk", count, bytes }, "reminders");
      run("tick");
      run("query", "counts", "bulk");
    }
  run("command", "inTick", { queue: "bulk", count: 1, bytes: 0 }, "reminders");
  run("tick");
  run("command", "cancelAll", { queue: "bulk", state: "waiting" });
  run("command", "prune", { queue: "bulk", state: "cancelled" });
  run("tick");
  run("snapshot");
  console.log([...answers].sort().join("; "));
  return log;
}

if (import.meta.url === pathToFileURL(process.argv[1]).href)
  writeFileSync(LOG_FILE, brotliCompressSync(encodeValue(record(await machinesIn(extractRelease("0.4.0"))))));
