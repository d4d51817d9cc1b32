// The costliest legal uses of each built-in command. A recipe prepares the state and returns the command's input. Its
// title is the command, and after a colon the variant.

import { encodeValue } from "../../src/kernel/protocol/codec/values.ts";
import * as limits from "../../src/services/jobs/machine/limits.ts";
import type { Driver } from "./driver.ts";

const HOUR = 3_600_000;
const many = (length: number, make: () => unknown) => Array.from({ length }, make);

const attributes = { ttlMs: HOUR, ephemeral: true, fence: 2n ** 62n };
const entry = (d: Driver) => ({ key: d.text(4096), value: d.text(65_536) });
const writes = (d: Driver, more = {}) => many(1000, () => ({ key: d.text(64), value: d.text(64), ...more }));
/** Stores two keys and returns one, so that a survivor can show what it retains of its neighbour. */
function stored(d: Driver) {
  const doomed = { ...entry(d), ...attributes };
  d.call("kv.transact", { writes: [doomed, { key: d.text(32), value: d.text(32) }] });
  return doomed.key;
}

const lockOptions = (d: Driver) => ({ mode: "exclusive", how: "wait", owner: d.text(256), keep: false, ageMs: 0.5 });
const request = (d: Driver) => ({ name: d.text(16_384), xid: d.number() });
function held(d: Driver, options = {}) {
  const id = request(d);
  return { ...id, token: d.call("locks.acquire", { ...id, ...lockOptions(d), ...options }).token };
}
function rival(d: Driver, options = {}) {
  const { name } = held(d, { keep: true, delayMs: 60_000 });
  d.newSession();
  return { name, xid: d.number(), ...lockOptions(d), ...options };
}
function waiting(d: Driver) {
  const wanted = rival(d);
  d.call("locks.acquire", wanted);
  return { name: wanted.name, xid: wanted.xid };
}
function settlement(d: Driver, uses: number) {
  const grant = held(d, { mode: "shared", keep: true });
  return { ...grant, uses: many(uses, () => ({ xid: d.number(), token: grant.token, mode: "shared", ageMs: 0 })) };
}
function joined(d: Driver, id = request(d)) {
  d.call("locks.joinFlight", { ...id, retry: false });
  return id;
}

const note = (d: Driver) => d.text(limits.MAX_NOTE_LENGTH);
const runOptions = (d: Driver) => ({ key: d.text(512), group: d.text(256), priority: d.number(), timeLimitMs: HOUR });
const job = (d: Driver) => ({
  id: d.text(512),
  ...runOptions(d),
  data: d.value(limits.MAX_DATA_BYTES),
  buffers: note(d),
  trace: note(d),
});
const packedJobs = (d: Driver) =>
  many(16, () => ({ id: d.text(40), data: "x".repeat(d.size(100, 14_000)), delayMs: HOUR }));
function added(d: Driver, options = {}) {
  const ref = { queue: d.queue, id: d.text(512) };
  d.call("viewstampJobs.add", { ...ref, backoffMs: HOUR, ...options });
  return ref;
}
const poll = (d: Driver, more = {}) => ({
  queue: d.queue,
  worker: 1,
  outcomes: [],
  take: 0,
  host: d.text(100),
  level: 3,
  ...more,
});
function running(d: Driver, options = {}) {
  added(d, { priority: d.number(), ...options });
  const [{ id, token }] = d.call("viewstampJobs.work", poll(d, { take: 1 })).jobs;
  return { id, token };
}
const report = (d: Driver, outcome: object, options = {}) =>
  poll(d, { outcomes: [{ ...running(d, options), ...outcome }] });
const failure = (d: Driver) => ({
  ok: false,
  error: d.text(limits.MAX_ERROR_LENGTH),
  detail: d.text(limits.MAX_DETAIL_LENGTH),
});
function failedJob(d: Driver, options = runOptions(d)) {
  const input = report(d, failure(d), { attempts: 1, ...options, data: d.value(limits.MAX_DATA_BYTES) });
  d.call("viewstampJobs.work", input);
  return { queue: d.queue, id: (input.outcomes[0] as { id: string }).id };
}
function cancelled(d: Driver) {
  const ref = added(d);
  d.call("viewstampJobs.cancel", ref);
  return ref;
}
const timetable = (d: Driver) => ({
  name: d.text(256),
  queue: d.queue,
  everyMs: HOUR,
  ...runOptions(d),
  data: d.value(limits.MAX_DATA_BYTES),
});
function scheduled(d: Driver, spec = timetable(d)) {
  d.call("viewstampJobs.schedule", spec);
  return { name: spec.name, queue: spec.queue };
}
const stepValue = (d: Driver, max: number) => ({ name: d.text(100), value: d.value(max - 4096), buffers: note(d) });
const sleep = (d: Driver) => ({ kind: "sleep", name: d.text(100), waitMs: HOUR });
const journal = (d: Driver, records: unknown[]) => ({ queue: d.queue, ...running(d), from: 0, records });

const origin = (d: Driver) => ({
  subject: d.text(256),
  key: { name: d.text(255), fingerprint: d.text(7).padEnd(43, "f"), ttlMs: HOUR },
});
const lease = (d: Driver) => ({ ...origin(d), ticket: d.text(7).padEnd(32, "-"), ttlMs: HOUR, maxLeases: 1e6 });
const leaseOn = (d: Driver, name: string) => ({
  type: "acquire",
  ...lease(d),
  name,
  mode: "exclusive",
  how: "wait",
  owner: d.text(256),
  isLast: false,
});
function leased(d: Driver, name = d.text(16_384)) {
  const wanted = leaseOn(d, name);
  d.call("~system.gateway", wanted);
  return wanted;
}
const onLease = (type: string) => (d: Driver) => {
  const { subject, ticket } = leased(d);
  return { type, ...origin(d), subject, lease: ticket };
};

let lastStaged = 0;

function staged(d) {
  const ref = { queue: d.queue, number: ++lastStaged };
  d.call("viewstampJobs.stage", { ...ref, bytes: limits.PART_BYTES, use: "data" });
  return ref;
}

export const RECIPES: Record<string, (d: Driver) => unknown> = {
  "kv.put": entry,
  "kv.put: bytes with attributes": (d) => ({
    key: d.text(4096),
    value: new Uint8Array(d.size(1, 131_072)),
    ...attributes,
  }),
  "kv.compareAndSet": (d) => ({ ...entry(d), version: 0 }),
  "kv.increment": (d) => ({ key: d.text(4096), ttlMs: HOUR }),
  "kv.transact": (d) => ({ writes: writes(d) }),
  "kv.transact: attributes": (d) => ({ writes: writes(d, attributes) }),
  "kv.transact: fenced deletes": (d) => ({ writes: many(1000, () => ({ key: d.text(200), delete: true, fence: 1n })) }),
  "kv.delete": stored,
  "kv.deletePrefix": stored,
  "kv.forgetFences": (d) => {
    const key = stored(d);
    d.call("kv.delete", key);
    return key;
  },

  "locks.acquire": (d) => ({ ...request(d), ...lockOptions(d) }),
  "locks.acquire: waiting": rival,
  "locks.acquire: steal": (d) => rival(d, { how: "steal" }),
  "locks.acquireAll": (d) => ({ names: many(64, () => d.text(4000)), xid: 100 * d.number(), ...lockOptions(d) }),
  "locks.acquireAll: waiting": (d) => {
    const { name, xid, ...options } = rival(d);
    return { names: [name, ...many(63, () => d.text(3000))], xid: 100 * xid, ...options };
  },
  "locks.release": held,
  "locks.cancel": waiting,
  "locks.inquire": waiting,
  "locks.hurrySteal": waiting,
  "locks.settle": (d) => settlement(d, 1),
  "locks.settle: shared": (d) => d.newSession() && settlement(d, 4000),
  "locks.refill": (d) => held(d, { keep: true }),
  "locks.endGrants": (d) => {
    const { name, token } = held(d);
    return { name, tokens: [token], isLast: true };
  },
  "locks.survey": (d) => {
    const { name, xid } = held(d, { keep: true });
    return [{ name, xid, session: d.session }];
  },
  "locks.once": (d) => ({ key: d.text(16_384), id: d.text(64), ttlMs: HOUR }),
  "locks.joinFlight": (d) => ({ ...request(d), retry: true }),
  "locks.finishFlight": (d) => ({ ...joined(d), value: new Uint8Array(d.size(1, 131_072)), ttlMs: HOUR }),
  "locks.leaveFlight": (d) => {
    const runner = joined(d);
    joined(d, { ...runner, xid: d.number() });
    return { ...runner, failure: d.text(200) };
  },

  "viewstampJobs.add": (d) => ({ queue: d.queue, ...job(d) }),
  "viewstampJobs.add: names only": (d) => ({ queue: d.queue, ...job(d), data: undefined }),
  "viewstampJobs.add: new queue": (d) => ({ queue: d.text(256), ...runOptions(d) }),
  "viewstampJobs.add: debounced": (d) => ({ queue: d.queue, debounce: { id: d.text(256), ms: HOUR } }),
  "viewstampJobs.addMany": (d) => ({ queue: d.queue, jobs: many(1024, () => ({})) }),
  "viewstampJobs.addMany: groups": (d) => ({
    queue: d.queue,
    jobs: many(1024, () => ({ group: d.text(100), key: d.text(100) })),
  }),
  "viewstampJobs.addMany: packed": (d) => ({ queue: d.queue, jobs: packedJobs(d) }),
  "viewstampJobs.addMany: groups that have come due": (d) => {
    d.now += 10;
    d.tick();
    d.call("viewstampJobs.work", poll(d, { take: 1 }));
    return { queue: d.queue, jobs: many(500, () => ({ group: d.text(100), delayMs: 1 })) };
  },
  "viewstampJobs.cancelAll: only ids stay": (d) => {
    d.tick(0);
    d.call("viewstampJobs.addMany", {
      queue: d.queue,
      jobs: many(200, () => ({ id: d.text(512), data: "x".repeat(99) })),
    });
    return { queue: d.queue, state: "waiting" };
  },
  "viewstampJobs.prune: every other job": (d) => {
    const jobs = packedJobs(d).map((one, index) => (index % 2 === 0 ? one : { ...one, delayMs: 0 }));
    d.call("viewstampJobs.addMany", { queue: d.queue, jobs });
    d.call("viewstampJobs.cancelAll", { queue: d.queue, state: "waiting" });
    return { queue: d.queue, state: "cancelled" };
  },
  "viewstampJobs.cancel": added,
  "viewstampJobs.cancelAll": (d) => ({ queue: added(d).queue, state: "waiting" }),
  "viewstampJobs.retry": cancelled,
  "viewstampJobs.retry: failed": failedJob,
  "viewstampJobs.retryAll: failed": (d) => ({ queue: failedJob(d).queue, state: "failed" }),
  "viewstampJobs.reschedule": (d) => ({ ...added(d), delayMs: HOUR }),
  "viewstampJobs.retryAll": (d) => ({ queue: cancelled(d).queue, state: "cancelled" }),
  "viewstampJobs.remove": cancelled,
  "viewstampJobs.prune": (d) => ({ queue: cancelled(d).queue, state: "cancelled" }),
  "viewstampJobs.pruneBatch": (d) => ({ queue: cancelled(d).queue, state: "cancelled" }),
  "viewstampJobs.configure": (d) => ({
    queue: d.text(256),
    rate: { limit: 1000, perMs: HOUR },
    retention: { done: { count: 1, ms: 1 } },
  }),
  "viewstampJobs.pause": (d) => d.text(256),
  "viewstampJobs.resume": (d) => {
    d.call("viewstampJobs.pause", added(d).queue);
    return d.queue;
  },
  "viewstampJobs.pauseGroup": (d) => ({ queue: added(d).queue, group: d.text(256) }),
  "viewstampJobs.pauseGroup: new queue": (d) => ({ queue: d.text(256), group: d.text(256) }),
  "viewstampJobs.resumeGroup": (d) => {
    const ref = { queue: d.queue, group: d.text(256) };
    added(d, ref);
    d.call("viewstampJobs.pauseGroup", ref);
    return ref;
  },
  "viewstampJobs.retryMatching": (d) => {
    const options = runOptions(d);
    return { queue: failedJob(d, options).queue, state: "failed", group: options.group };
  },
  "viewstampJobs.cancelMatching": (d) => {
    const group = d.text(256);
    return { queue: added(d, { group }).queue, state: "waiting", group };
  },
  "viewstampJobs.schedule": timetable,
  "viewstampJobs.unschedule": scheduled,
  "viewstampJobs.runSchedule": scheduled,
  "viewstampJobs.fire": (d) => {
    const { queue } = scheduled(d, { ...timetable(d), queue: d.text(256), everyMs: 100 });
    d.now += 100;
    d.tick();
    d.newSession();
    const [{ name, revision, nextAt }] = d.call("viewstampJobs.work", poll(d, { queue, take: 1 })).due;
    return { name, queue, revision, slots: [nextAt, nextAt + 1000 * HOUR] };
  },
  "viewstampJobs.work: new worker": (d) => d.newSession() && poll(d, { take: 1 }),
  "viewstampJobs.work: new queue": (d) => d.newSession() && poll(d, { queue: d.text(256), take: 1 }),
  "viewstampJobs.work: take": (d) => added(d) && poll(d, { take: 1 }),
  "viewstampJobs.work: result": (d) =>
    report(d, { ok: true, result: d.value(limits.MAX_RESULT_BYTES), buffers: note(d) }),
  "viewstampJobs.work: failure": (d) => report(d, failure(d)),
  "viewstampJobs.work: last failure": (d) => report(d, failure(d), { attempts: 1 }),
  "viewstampJobs.work: sleep": (d) => report(d, { ok: false, next: { type: "sleep", name: d.text(100), ms: HOUR } }),
  "viewstampJobs.work: wait": (d) => report(d, { ok: false, next: { type: "wait", name: d.text(100) } }),
  "viewstampJobs.work: progress": (d) =>
    poll(d, { progress: [{ ...running(d), value: d.value(limits.MAX_PROGRESS_BYTES) }] }),
  "viewstampJobs.follow": (d) => {
    const input = { queue: d.queue, ids: [added(d).id] };
    for (let number = 1; number < 16; number++) {
      d.session = `2.${number}`;
      d.call("viewstampJobs.follow", input);
    }
    return d.newSession() && input;
  },
  "viewstampJobs.stage": (d) => ({
    queue: d.text(256),
    number: ++lastStaged,
    bytes: limits.MAX_VALUE_BYTES,
    use: "work",
  }),
  "viewstampJobs.stagePart": (d) => ({ ...staged(d), index: 0, part: new Uint8Array(limits.PART_BYTES) }),
  "viewstampJobs.unstage": staged,
  "viewstampJobs.releaseResult": (d) => ({ queue: d.queue, id: added(d).id }),
  "viewstampJobs.step": (d) => ({ queue: d.queue, ...running(d), ...stepValue(d, limits.MAX_STEP_BYTES) }),
  "viewstampJobs.journal": (d) => journal(d, [{ kind: "step", ...stepValue(d, limits.MAX_DATA_BYTES) }]),
  "viewstampJobs.journal: many steps": (d) =>
    journal(
      d,
      many(500, () => ({ kind: "step", name: d.text(100) })),
    ),
  "viewstampJobs.journal: sleeps": (d) =>
    journal(
      d,
      many(100, () => sleep(d)),
    ),
  "viewstampJobs.journal: children": (d) =>
    journal(
      d,
      many(100, () => ({ kind: "child", name: d.text(100), job: { queue: d.queue } })),
    ),
  "viewstampJobs.work: suspend": (d) => {
    const input = journal(d, [{ kind: "step", ...stepValue(d, 8000) }, sleep(d)]);
    d.call("viewstampJobs.journal", input);
    const next = { type: "suspend", seen: 2, isUnsure: false };
    return poll(d, { outcomes: [{ id: input.id, token: input.token, ok: false, next }] });
  },
  "viewstampJobs.stream": (d) => ({
    queue: d.queue,
    ...running(d),
    step: d.text(100),
    sent: 0,
    size: 1,
    values: encodeValue([d.value(limits.MAX_STEP_RESULT_BYTES - 4096)]),
    buffers: note(d),
  }),
  "viewstampJobs.send": (d) => ({ ...added(d), ...stepValue(d, limits.MAX_MESSAGE_BYTES) }),

  "~system.gateway: create": (d) => ({ type: "create", ...lease(d) }),
  "~system.gateway: acquire": (d) => leaseOn(d, held(d).name),
  "~system.gateway: renew": onLease("renew"),
  "~system.gateway: release": onLease("release"),
  "~system.gateway: leave": (d) => {
    const { subject, key, ticket } = leased(d, held(d).name);
    return { type: "leave", subject, key, ticket };
  },
  "~system.gateway: call": (d) => ({ type: "call", ...origin(d), body: d.encode("kv.delete", "k") }),
  "~system.gateway: call with jobs": (d) => ({
    type: "call",
    ...origin(d),
    body: d.encode("viewstampJobs.addMany", RECIPES["viewstampJobs.addMany"](d)),
  }),
  "~system.gateway: commit": (d) => ({
    type: "commit",
    ...origin(d),
    holding: [],
    release: false,
    body: d.encode("~system.commit", RECIPES["~system.commit: jobs"](d)),
  }),
  "~system.call": (d) => ({
    step: {
      queue: d.queue,
      ...running(d),
      from: 0,
      maxBytes: 1000,
      name: d.text(100),
      undo: { attempts: 1, backoffMs: 0 },
    },
    body: d.encode("kv.delete", "k"),
  }),
  "~system.commit": (d) => ({ writes: writes(d, attributes), jobs: [{ queue: d.queue }] }),
  "~system.commit: jobs": (d) => ({ jobs: many(900, () => ({ queue: d.queue })) }),
  "~system.commit: new queues": (d) => ({ jobs: many(500, () => ({ queue: d.text(256) })) }),
  "~system.commit: outcome": (d) => ({
    outcome: { queue: d.queue, ...running(d), result: d.value(limits.MAX_RESULT_BYTES) },
  }),
};
