// Seeded calls of today's clients and workers, which lead jobs through every way to wait, fail, be undone and retried.

import { encodeValue } from "../../src/kernel/protocol/codec/values.ts";
import { Journal } from "../../src/services/jobs/machine/journal/journal.ts";
import { TIME_LIMIT_EXCEEDED } from "../../src/services/jobs/machine/limits.ts";
import { Random } from "../../src/testing/simulator/world/random.ts";
import { done, failed, type Loose, type Replica, stage } from "../services/jobs/support.ts";

const SESSIONS = ["1.1", "1.2"];
export const QUEUES = ["q", "rated €"];
const NAMES = ["a", "b", "c", "d", "€".repeat(100)];

export const jobsOf = ({ state }: Replica): Loose[] => [...state.queues].flatMap(([, { ids }]) => [...ids]);

export function begin(replica: Replica): void {
  replica.run("configure", { queue: QUEUES[0], failedHoldsKey: true });
  replica.run("configure", { queue: QUEUES[1], groupRate: { limit: 4, perMs: 5000 } });
}

/** Both queues add jobs to a third one, and one of them in turn to the other. */
export function beginWithEnds(replica: Replica): void {
  begin(replica);
  replica.run("configure", { queue: QUEUES[0], onEnd: QUEUES[1] });
  replica.run("configure", { queue: QUEUES[1], onEnd: "ends €" });
}

export function meetFate(replica: Replica, seed: number): void {
  const random = new Random(seed);
  const pick = (...choices) => random.pick(choices);
  const maybe = (...choices) => (random.chance(0.25) ? pick(...choices) : undefined);
  const [session, queue] = [pick(...SESSIONS), pick(...QUEUES)];
  const worker = QUEUES.indexOf(queue);
  const run = (command, input) => replica.run(command, input, session);
  const jobs = jobsOf(replica).filter((job) => job.queue === queue);
  const held = jobs.filter((job) => job.holder?.worker === `${session}\0${worker}`);
  const { id } = pick({ id: "none" }, ...jobs);
  const hasTags = replica.machine.version >= 7;
  const error = () => pick("boom", "e".repeat(150), "e".repeat(1000), "€".repeat(1000));
  const options = () => ({
    data: maybe(1, "x".repeat(150), "x".repeat(900), "x".repeat(15_500 + 100 * pick(0, 2, 4, 6, 9))),
    key: maybe("k", `key ${seed % 5}`),
    group: maybe("g", `group ${seed}`),
    ...(hasTags && { tags: maybe(["a"], ["a", "b"], ["b", "€".repeat(128)]) }),
    priority: maybe(-1),
    attempts: pick(1, 1, 2, undefined),
    backoffMs: maybe(20),
    ...pick({}, {}, { id: `id ${seed % 9}` }),
  });
  const job = () => pick(options(), options(), { ...options(), id: undefined, debounce: { id: "d", ms: 60 } });
  const orLarge = (to: string, input, field: string) => {
    if (replica.machine.version < 7 || !random.chance(0.15)) return input;
    return { ...input, [field]: undefined, parts: stage(replica, to, pick(300, 20_000), session) };
  };
  const undo = { attempts: 2, backoffMs: 10 };
  const record = (name: string) =>
    pick(
      { kind: "step", name, value: maybe("r".repeat(700)) },
      { kind: "step", name, error: error(), value: maybe(error()), waitMs: maybe(30) },
      { kind: "sleep", name, waitMs: 100 },
      { kind: "wait", name, waitMs: maybe(100) },
      { kind: "child", name, job: { queue: pick(...QUEUES), ...options() }, undo: maybe(undo) },
      { kind: "undo", name, state: "started", undo },
    );
  const withLargeValue = (one) => {
    if (one.kind === "child") return { ...one, job: orLarge(one.job.queue, one.job, "data") };
    return one.kind === "step" && one.error === undefined ? orLarge(queue, one, "value") : one;
  };
  const append = ({ id, holder, extras }) => {
    const name = pick(...NAMES);
    const write = (...records) => run("journal", { queue, id, token: holder.token, from: 0, records });
    if (extras.undoing !== undefined) return write({ kind: "undo", name, state: "done" });
    if (hasTags && random.chance(0.2)) {
      const values = encodeValue(["v".repeat(pick(1, 900))]);
      run("stream", { queue, id, token: holder.token, step: name, sent: 0, size: 1, values });
      return random.chance(0.6) && write({ kind: "step", name, streamed: 1 });
    }
    if (random.chance(0.7)) return write(withLargeValue(record(name)));
    write({ kind: "undo", name, state: "started", undo }, { kind: "step", name });
  };
  const outcome = ({ id, holder: { token }, extras: { journal } }) => {
    const isOpen = (name: string) => new Journal(replica.state, { extras: { journal } }).latest(name)?.state === "open";
    const [awaits, ...alsoAwaits] = hasTags ? NAMES.filter(isOpen).reverse() : [];
    const length = journal?.length ?? 0;
    const failure = { ...failed({ id, token }, error()), detail: maybe("d".repeat(1500)) };
    const indexes = [...Array(length).keys()];
    return pick(
      { ...done({ id, token }, maybe("r".repeat(300))), error: maybe("it cannot be stored") },
      failure,
      failed({ id, token }, `${TIME_LIMIT_EXCEEDED} of 1 ms`),
      { ...failure, forgets: indexes, cleanup: maybe(indexes.slice(0, 2)) },
      { ...failure, next: pick({ type: "fail" }, { type: "handBack" }, { type: "crowded", ms: 30 }) },
      {
        id,
        token,
        ok: false,
        next: { type: "suspend", seen: length, isUnsure: random.chance(0.3), ...(awaits && { awaits, alsoAwaits }) },
      },
    );
  };
  const work = () =>
    run("work", {
      queue,
      worker,
      host: "host",
      level: hasTags ? 5 : 4,
      take: pick(0, 1, 3),
      outcomes: held
        .slice(pick(0, 1, 9))
        .map(outcome)
        .map((one) => (one.ok ? orLarge(queue, one, "result") : one)),
      progress: maybe(held.map(({ id, holder }) => ({ id, token: holder.token, value: "p".repeat(500) }))),
    });
  const retention = () => ({ [pick("done", "failed", "cancelled")]: { ms: pick(9000, 365 * 86_400_000) } });
  const actions = [
    ...Array(7).fill(work),
    ...Array(7).fill(() => held.length > 0 && append(pick(...held))),
    () => run("add", { queue, ...job() }),
    () => run("add", orLarge(queue, { queue, ...job() }, "data")),
    () => run(pick("cancel", "retry", "retry", "remove"), { queue, id }),
    () => replica.advance(pick(-30, 50, 200, 1000)),
    () => replica.advance(200),
    pick(
      () => run("retryAll", { queue, state: pick("failed", "failed", "cancelled") }),
      () => run("cancel", { queue, id, undo: false }),
      () => run("follow", { queue, ids: [id] }),
      () => run("send", orLarge(queue, { queue, id, name: pick(...NAMES), value: 1 }, "value")),
    ),
    pick(
      () => replica.endSession(session, random.chance(0.7)),
      () => run("configure", { queue, retention: retention() }),
      () => replica.drop(replica.state.droppableBytes / 2),
    ),
  ];
  try {
    pick(...actions)();
  } catch (error) {
    if (error.name !== "MachineError") throw error;
  }
}
