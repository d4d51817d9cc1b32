// Seeded calls of every kind that version 2 of the jobs machine has.
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { done, failed, type Replica } from "./support.ts";

const SESSIONS = ["1.1", "1.2", "1.3"];
const QUEUES = ["q", "q\u20ac"];
/** UTF-8 would sort these differently from JavaScript, and cannot hold the lone surrogate. */
const IDS = ["a", "a\0", "\xff", "\uffff", "\u{1f600}", "\ud800".repeat(50)];

/** The attempts to report are read from `like`, which must have the same. */
export function act(replica: Replica, seed: number, { like = replica, drops = true } = {}) {
  const random = new Random(seed);
  const pick = (...choices) => random.pick(choices);
  const maybe = (...choices) => (random.chance(0.35) ? pick(...choices) : undefined);
  const [session, queue, id, name] = [pick(...SESSIONS), pick("q", ...QUEUES), pick(...IDS), pick("m", "n")];
  const run = (command, input) => replica.run(command, input, session);
  const worker = QUEUES.indexOf(queue);
  const held = [...like.state.queues]
    .flatMap(([, { ids }]) => [...ids])
    .filter((job) => job.holder?.worker === `${session}\0${worker}`)
    .map((job) => ({ id: job.id, token: job.holder.token }));
  const options = () => ({
    key: maybe("k", "k", "k\u0100"),
    group: maybe("g", "h"),
    priority: maybe(1, -1),
    timeLimitMs: maybe(9),
    data: maybe(-0.5, "x".repeat(150), "x".repeat(900), "x".repeat(pick(900, 16_100))),
  });
  const job = () => ({ ...options(), ...pick({ id }, {}, { delayMs: 40 }, { debounce: { id: name, ms: 60 } }) });
  const next = () =>
    pick(
      undefined,
      { type: "fail" },
      { type: "handBack" },
      { type: "retry", ms: 30 },
      { type: "sleep", name, ms: 30 },
      { type: "wait", name, ms: maybe(30) },
    );
  const work = () => {
    const outcomes = held
      .slice(pick(0, 1, 9))
      .map((one) => pick(done(one, maybe(1, "r".repeat(300))), { ...failed(one, "e".repeat(200)), next: next() }));
    const host = session === "1.1" ? undefined : "host";
    const reply = run("work", {
      queue,
      worker,
      take: pick(0, 1, 4, 4),
      outcomes,
      host,
      progress: maybe(held),
      leave: random.chance(0.05),
    });
    for (const { name, revision } of maybe([]) ?? reply.due) run("fire", { name, queue, revision, slots: [] });
    return reply;
  };
  const limits = () => ({
    concurrency: maybe(3, null),
    groupConcurrency: maybe(1, 2, null),
    rate: maybe({ limit: 3, perMs: 90 }, null),
    maxWaiting: maybe(9, null),
    retention: maybe({ done: { count: 1, ms: 300 } }, null),
  });
  const actions = [
    ...Array(8).fill(work),
    () => run("add", { queue, ...job() }),
    () => run("addMany", { queue, jobs: [job(), job(), job()] }),
    () => run(pick("cancel", "retry", "remove"), { queue, id }),
    () => run("follow", { queue, ids: [id] }),
    () => run("send", { queue, id, name, value: 1 }),
    () => held[0] && run("step", { queue, ...held[0], name: pick("s", name) }),
    () => replica.endSession(session, random.chance(0.7)),
    () => replica.advance(pick(-30, 50, 200, 1000)),
    pick(
      () => run("configure", { queue, ...limits() }),
      () => run(pick("pause", "resume", "resume", "resume"), queue),
      () => drops && replica.drop(replica.state.droppableBytes / 2),
    ),
    pick(
      () =>
        run("schedule", {
          name,
          queue,
          everyMs: pick(100, 300),
          overlap: maybe("skip"),
          ...options(),
          replaces: replica.ask("getSchedule", name).schedule?.queue,
        }),
      () => run(pick("runSchedule", "unschedule"), { name, queue }),
      () => run("retryAll", { queue, state: "failed" }),
      () => run("cancelAll", { queue, state: pick("waiting", "running") }),
    ),
  ];
  try {
    return pick(...actions)();
  } catch (error) {
    if (error.name === "MachineError") return error.code;
    throw error;
  }
}

/** Every job, read in small pages in both directions. */
export function listings(replica: Replica) {
  const pages = [];
  for (const queue of QUEUES) {
    for (const options of [{}, { newestFirst: true }, { search: "1" }]) {
      let after: string | undefined;
      do {
        pages.push(replica.ask("list", { queue, limit: 7, after, ...options }));
        after = pages.at(-1).next;
      } while (after !== undefined);
    }
  }
  return pages;
}
