// A log of random calls with the results that release 0.3.0 gave for them. It was recorded once, with
// `node test/jobs/version-1-log.ts`, which runs that release from git history.
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { brotliCompressSync } from "node:zlib";
import { decodeReply, encodeCall } from "../../src/protocol/calls.ts";
import { encodeValue } from "../../src/protocol/codec/values.ts";
import { Random } from "../../src/simulator/world/random.ts";
import { extractRelease } from "../compat/release.ts";
import type { Loose } from "./support.ts";

export const LOG_FILE = new URL("version-1-log.br", import.meta.url);

/** Executes an entry. The digest covers its reply, its notices and the next deadline. */
export function execute(machine, { kind, body, session, date }: Loose, seqno: number) {
  const context = { now: 0, calendarOffset: date, viewstamp: { vid: 1, seqno } };
  const result = {
    command: () => machine.apply(body, session, context),
    query: () => ({ reply: machine.query(body, 0, undefined, undefined, undefined, date) }),
    expire: () => machine.endSession(session, true, context),
    close: () => machine.endSession(session, false, context),
    tick: () => machine.tick(context, { kind: "due" }),
    snapshot: () => chunksOf(machine),
  }[kind]();
  const bytes = encodeValue([result, machine.nextDeadline(0)]);
  return { reply: result.reply, digest: createHash("sha256").update(bytes).digest("hex").slice(0, 8) };
}

function chunksOf(machine): Uint8Array[] {
  return [...{ [Symbol.iterator]: () => machine.snapshot() }];
}

export function restore(machine) {
  const restoration = machine.restore();
  for (const chunk of chunksOf(machine)) restoration.chunk(chunk);
  restoration.finish();
}

function record(machine) {
  const random = new Random(1);
  const pick = (...choices) => random.pick(choices);
  const nested = (levels) => (levels === 0 ? 0 : [nested(levels - 1)]);
  const rare = () => pick(nested(32), nested(33), "x".repeat(5000), "x".repeat(66_000), "x".repeat(132_000));
  const common = () =>
    pick(undefined, null, -0, "", "é\ud800", { 2: 1n, a: new Date(5) }, new Map([[1, new Uint8Array(300)]]));
  const value = () => (random.chance(0.04) ? rare() : common());
  const log: Loose[] = [];
  const held = new Map<string, Loose[]>();
  let date = Date.parse("2030-01-01T00:00:00Z");
  while (log.length < 6000) {
    const [session, queue, name] = [pick("1.1", "1.2", "1.3"), pick("a", "a", "b"), pick("s", "t")];
    const id = pick(..."abcdefghijklmnop");
    const run = (kind, call?, input?): Loose => {
      const entry = { kind, body: call && encodeCall("viewstampJobs", call, input).slice(), session, date };
      const { reply, digest } = execute(machine, entry, log.length + 1);
      log.push({ ...entry, digest });
      return reply && (decodeReply(reply) as Loose).value;
    };
    const options = { key: pick(undefined, undefined, "k"), attempts: pick(undefined, 1, 2), backoffMs: pick(0, 50.5) };
    const add = () =>
      run("command", "add", { queue, id: pick(id, undefined), data: value(), delayMs: pick(0, 0, 70), ...options });
    const work = () => {
      const own = held.get(session + queue) ?? [];
      const outcomes = own.splice(0, pick(0, 2, 9)).map(({ id, token }) => ({
        id,
        token,
        ok: random.chance(0.6),
        result: value(),
        error: pick(undefined, "boom"),
      }));
      const more = random.chance(0.1)
        ? pick({ leave: true }, { running: [] }, { maxBytes: 400 }, { worker: 1 }, { host: "h" })
        : {};
      const reply = run("command", "work", {
        queue,
        worker: queue === "a" ? 1 : 2,
        outcomes,
        take: pick(0, 1, 5),
        ...more,
      });
      held.set(session + queue, [...own, ...(reply?.jobs ?? [])]);
      for (const { name, revision, nextAt } of reply?.due ?? [])
        if (random.chance(0.7)) run("command", "fire", { name, queue, revision, slots: [nextAt, date + pick(0, 500)] });
    };
    const schedule = () => {
      const timing = pick(
        { everyMs: 300 },
        { everyMs: 300, missed: "skip" },
        { cron: "* * * * *", nextAt: date + 200 },
      );
      const replaces = run("query", "getSchedule", name).schedule?.queue;
      run("command", "schedule", {
        name,
        queue,
        data: value(),
        ...timing,
        ...options,
        replaces,
        fits: random.chance(0.2),
      });
    };
    const tick = () => {
      date += random.chance(0.01) ? 8 * 86_400_000 : pick(-40, 30, 100, 400);
      run("tick");
    };
    const manage = () => run("command", pick("cancel", "retry", "remove"), { queue, id });
    const follow = () => run("command", "follow", { queue, ids: [id, "a", "b"] });
    const ask = () =>
      run(
        "query",
        ...pick(["get", { queue, id }], ["list", { queue, limit: 7 }], ["counts", queue], ["queues"], ["schedules"]),
      );
    const seldom = pick(
      schedule,
      schedule,
      () => run(pick("expire", "close")),
      () => run("snapshot"),
      () =>
        run("command", ...pick(["prune", { queue, state: "done" }], ["unschedule", { name, queue }], ["pause", queue])),
      () =>
        run("command", "add", {
          queue,
          ...pick({ priority: 1 }, { id: "@1" }, { at: 1, delayMs: 1 }, { at: date + 9 }),
        }),
    );
    pick(add, add, work, work, work, work, tick, manage, follow, ask, seldom)();
  }
  return log;
}

if (import.meta.url === pathToFileURL(process.argv[1]).href) {
  const folder = extractRelease("0.3.0");
  const load = (file) => import(pathToFileURL(join(folder, "src", file)).href);
  const [{ replicated }, { viewstampJobs }] = await Promise.all(["machine/replicated.ts", "entry/jobs.ts"].map(load));
  writeFileSync(LOG_FILE, brotliCompressSync(encodeValue(record(replicated(viewstampJobs)))));
}
