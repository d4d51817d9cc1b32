// The calls of the jobs machine.

import { encodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import { JOB_LEVELS } from "../../../src/services/jobs/machine/levels.ts";
import { positionAt } from "../../../src/services/jobs/machine/stream-calls.ts";
import type { Loose } from "../../services/jobs/support.ts";
import type { Actions, Generator } from "../generator.ts";
import { JOBS, SYSTEM } from "../replica.ts";

const QUEUES = ["q", "r", "q\u20ac"];
/** UTF-8 would sort these differently from JavaScript, and cannot hold the lone surrogate. */
const IDS = ["a", "b", "a\0", "\xff", "\uffff", "\u{1f600}", "\ud800".repeat(50)];
const UNFINISHED = ["waiting", "delayed", "blocked", "running"];
const FINISHED = ["done", "failed", "cancelled"];

export function jobCalls(g: Generator) {
  const { pick, maybe, seldom, some, chance, value } = g;
  const { run, ask } = g.callsOf(JOBS);
  const queues = QUEUES.slice(0, pick(1, 1, 2, 3));
  const queue = () => pick(...queues);
  /** Long stories need a few jobs to get all the calls: a step that fails in two attempts, or a second cancel. */
  const isFocused = chance(0.35);
  const name = () => pick(...(isFocused ? "stu" : "stuvwx"));
  const optionChance = pick(0.2, 0.8);
  /** Workers are idle, and so can be woken, only while they keep up. */
  const [load, slots] = isFocused ? [0.05, 30] : pick([0.15, 30], [0.4, 9], [1, 4]);
  const hasOldWorkers = !isFocused && chance(0.4);
  /** The attempts that workers have taken and not yet reported, and the last ones that they have reported. */
  let held: Loose[] = [];
  let reported: Loose[] = [];
  /** The last jobs that have added children. */
  let parents: Loose[] = [];

  const ref = ({ queue, id }) => ({ queue, id });
  const anyJob = () => ref(pick({ queue: queue(), id: pick(...IDS) }, ...(chance(0.7) ? [...held, ...reported] : [])));
  const jobIn = (...states) => {
    const input = { queue: queue(), state: pick(...states), limit: 4 };
    const jobs = (chance(0.6) && ask("list", input)?.jobs) || [];
    return jobs.length > 0 ? { queue: input.queue, id: pick(...jobs).id } : anyJob();
  };
  /** Mostly one that runs, with a switch to its session. */
  const attempt = () => {
    held = held.filter(({ session }) => g.sessions.includes(session));
    if (held.length === 0) {
      run("add", { queue: queue(), ...child() });
      work();
    }
    if (held.length === 0) return { ...anyJob(), token: 1n, seen: 0 };
    const one = pick(...held);
    if (chance(0.97)) g.session = one.session;
    return one;
  };
  const attemptRef = ({ queue, id, token }) => ({ queue, id, token });

  const hasTenants = () => g.versions[JOBS] >= 6;
  const hasTags = () => g.versions[JOBS] >= 7;
  const tags = () => pick(["t"], ["t", "u\u0100"], ["\ud800".repeat(128)]);
  const filter = () => ({ group: maybe("g", "h"), key: maybe("k", "k\u0100") });
  const runOptions = () =>
    chance(optionChance) && {
      key: maybe("k", "k\u0100"),
      attempts: maybe(1, 1, 2, 9),
      backoffMs: maybe(0, 50.5),
      ...(hasTenants() && { maxBackoffMs: seldom(60, 900), jitter: seldom(0.5, 1) }),
      ...(hasTags() && maybe({ tags: seldom([]) ?? tags() })),
      priority: seldom(-1, 5),
      group: maybe("g", "h"),
      timeLimitMs: seldom(100),
      buffers: seldom("0"),
    };
  const child = () => ({
    data: value(),
    ...(isFocused && { attempts: 4, backoffMs: 0 }),
    ...runOptions(),
    ...maybe({ id: pick(...IDS) }),
    ...seldom({ delayMs: 70 }, { at: g.date + 9 }, { at: 5 }),
    ...seldom({ trace: "t" }),
  });
  const debounce = () => ({ id: pick("d", "e"), ms: pick(0, 60), maxMs: maybe(200) });
  const job = () => (chance(0.15) ? { data: value(), ...runOptions(), debounce: debounce() } : child());
  const hasParts = () => g.versions[JOBS] >= 7;
  let lastNumber = 0;
  /** Mostly a whole value. Its sender may also stop halfway, or give it up. */
  const staged = (queue: string) => {
    const [ref, bytes] = [{ queue, number: seldom(1) ?? ++lastNumber }, pick(1, 300, 4096, 9000)];
    const sender = maybe(...held.map(({ id, token }) => ({ attempt: { id, token, wasFresh: chance(0.5) } })), {});
    const parts = run("stage", { ...ref, bytes, use: pick("data", "step", "work"), ...sender });
    for (let index = 0; index * 4096 < bytes && chance(0.95); index++)
      run("stagePart", { ...ref, index, part: new Uint8Array(Math.min(4096, bytes - index * 4096)).fill(index) });
    if (chance(0.05)) run("unstage", ref);
    return parts;
  };
  const orLarge = (queue: string, input, field: string) =>
    hasParts() && !g.relay && chance(0.15) ? { ...input, [field]: undefined, parts: staged(queue) } : input;
  const withLargeData = (job) => orLarge(job.queue, job, "data");
  const queuedJob = () => withLargeData({ queue: queue(), ...job() });
  const stepValue = () => ({ name: name(), value: value(), buffers: seldom("0") });

  const suspend = ({ seen }) => ({
    type: "suspend",
    seen,
    awaits: maybe(name()),
    ...(hasTags() && maybe({ alsoAwaits: pick("all", [name()], [name(), name()]) })),
    isUnsure: chance(0.3),
    ...seldom({ lacksRoom: true }),
  });
  const nextRun = (one) =>
    pick(
      undefined,
      undefined,
      { type: pick("fail", "handBack") },
      { type: pick("retry", "crowded"), ms: pick(0, 30) },
      { type: "sleep", name: name(), ms: pick(0, 80) },
      { type: "wait", name: name(), ms: maybe(0, 90, 900) },
      suspend(one),
    );
  const outcomeOf = (one) => {
    const { id, token, seen, isWaiting } = one;
    if (isWaiting && chance(0.6)) return { id, token, ok: false, next: suspend(one) };
    if (chance(isFocused ? 0.2 : 0.45))
      return orLarge(
        one.queue,
        { id, token, ok: true, result: value(), buffers: seldom("0"), error: seldom("lost") },
        "result",
      );
    const error = pick(undefined, "boom", "e".repeat(200));
    const forgets = (isFocused ? pick : maybe)(Array.from({ length: Math.min(seen + 1, 40) }, (_, index) => index));
    const cleanup = g.versions[JOBS] >= 5 && maybe({ cleanup: [0, seen] });
    return { id, token, ok: false, error, detail: maybe("stack"), next: nextRun(one), forgets, ...cleanup };
  };
  /** A worker of level 1 names no host, and one of level 2 no level. */
  const identity = () => {
    const newest = hasParts() ? Math.min(6, g.versions[JOBS] - 2) : Math.min(4, g.versions[JOBS]);
    const lag = hasOldWorkers ? (seldom(0) ?? g.sessions.indexOf(g.session)) : 0;
    // The schema has four levels from version 8, but a run has only three sessions.
    const level = newest === 6 && lag === 2 && g.seqno % 8 === 0 ? 3 : newest - lag;
    return {
      ...(level > 1 && { host: "h" }),
      ...(level > 2 && { level }),
      ...(level > 3 && maybe({ salt: "0123456789abcdef" })),
    };
  };
  const work = (worker = queues.indexOf(queue()) + (seldom(QUEUES.length) ?? 0), ends = (_) => chance(0.6)) => {
    const { session } = g;
    const from = chance(0.02) ? queue() : QUEUES[worker % QUEUES.length];
    const own = held.filter((one) => one.session === session && one.worker === worker);
    const ended = own.filter(ends).slice(0, pick(5, 99));
    const late = reported.filter(() => chance(0.03));
    const resumed = ({ id, token }) => ({ id, token, ok: false, next: maybe({ type: "resume", ms: pick(0, 40) }) });
    const input = {
      queue: from,
      worker,
      outcomes: [...ended.map(outcomeOf), ...late.map(resumed)],
      take: pick(0, 1, slots, slots, slots),
      ...identity(),
      ...seldom({ progress: own.map(({ id, token }) => ({ id, token, value: value() })) }),
      ...seldom({ leave: chance(0.7) }, { running: own.slice(1).map(({ token }) => token) }, { maxBytes: 400 }),
      ...(g.versions[JOBS] >= 7 && seldom({ leave: true, keeps: own.map(({ token }) => token) }, { keeps: [] })),
    };
    const reply = run("work", input);
    if (reply === undefined) return;
    reported = [...reported, ...ended].slice(-10);
    held = held.filter((one) => !(input.leave ? own : ended).includes(one));
    for (const { id, token, journal } of reply.jobs)
      held.push({ session, worker, queue: from, id, token, seen: journal?.length ?? 0, isWaiting: !!journal });
    for (const { name, revision, nextAt } of reply.due) {
      const slots = pick([], [nextAt], [nextAt, g.date + 500], [nextAt, g.date, g.date + 500]);
      if (chance(0.7)) run("fire", { name, queue: from, revision: seldom(0) ?? revision, slots });
    }
  };

  const woken = new Map<string, [session: string, worker: number]>();
  g.listeners.push((_, session, { type, worker }) => {
    if (type === "wake") woken.set(`${session} ${worker}`, [session, worker]);
  });
  const answerWakes = () => {
    for (const [key, [session, worker]] of [...woken]) {
      woken.delete(key);
      if (!g.sessions.includes(session)) continue;
      g.session = session;
      work(worker);
    }
  };

  const nesting = () =>
    (g.versions[JOBS] >= 5 && seldom({ isNested: true, outer: name() })) || { isNested: seldom(true, false) };
  const record = () =>
    pick(
      { name: name(), kind: "step", ms: 3, ...nesting(), value: value(), buffers: seldom("0") },
      { kind: "step", ...stepValue(), error: "boom", waitMs: maybe(0, 60), fault: seldom("unstorable") },
      { kind: "sleep", name: name(), waitMs: pick(0, 80, 900) },
      { kind: "wait", name: name(), waitMs: maybe(0, 90) },
    );
  const append = (records, one = attempt()) => {
    const input = {
      ...attemptRef(one),
      from: seldom(0) ?? one.seen,
      records: records.map((record) => {
        if (record.kind === "child") return { ...record, job: withLargeData(record.job) };
        const mayBeLarge =
          record.kind === "undo" || (record.kind === "step" && (record.error === undefined || chance(0.1)));
        return mayBeLarge ? orLarge(one.queue, record, "value") : record;
      }),
      maxBytes: maybe(100, 99_999),
      ...maybe({ waitsForRoom: true }),
    };
    one.seen = run("journal", input)?.length ?? one.seen + records.length;
    one.isWaiting ||= records.some(({ kind }) => kind !== "step");
    if (records[0]?.kind === "child") parents = [...parents, ref(one)].slice(-2);
  };
  /** Batches of some steps, mixed; and the records that end them, or a reader that follows. */
  let position: string | undefined;
  const stream = () => {
    const one = attempt();
    one.sent ??= {};
    for (const step of some(3, name)) {
      const values = some(3, value);
      const sent = seldom(0, 1) ?? one.sent[step] ?? 0;
      const batch = pick(
        { size: values.length, values: encodeValue(values), buffers: seldom("0") },
        seldom({ size: 0 }),
      );
      if (batch === undefined) continue;
      const isLarge = g.versions[JOBS] >= 8 && !g.relay && chance(0.3);
      const large = isLarge && { size: 1, values: undefined, parts: staged(one.queue) };
      const input = { ...attemptRef(one), step, sent, ...batch, ...large };
      run("stream", input);
      one.sent[step] = sent + input.size;
    }
    const page = ask("read", { ...ref(one), after: maybe(position) });
    if (page !== undefined) position = positionAt(page.batches.at(-1) ?? page.from, page.settled);
    const step = name();
    if (g.versions[JOBS] >= 7 && one.sent[step] > 0 && chance(0.6))
      append([{ kind: "step", name: step, streamed: one.sent[step] }], one);
    ask("readStep", { ...ref(one), name: step, from: pick(0, 1) });
  };
  const hasSagas = () => g.versions[JOBS] >= 4;
  const undo = () => ({ attempts: pick(1, 1, 2), backoffMs: pick(0, 40) });
  const note = (state: string, name: string) => ({ kind: "undo", state, name, ms: 2, undo: undo() });
  /** A step with an undo, a part of one, or the ends of undos. */
  const undoRecords = () => {
    const step = record();
    const [start, late] = [note("started", step.name), { ...stepValue(), ...note(pick("void", "due"), step.name) }];
    const ends = some(5, () => ({
      ...note("done", name()),
      ...(g.versions[JOBS] >= 5 && maybe({ value: "in doubt" })),
    }));
    return pick(
      [start],
      [start, late],
      [late],
      [step, start],
      [start, { kind: "step", name: step.name, value: value() }],
      ends,
      ends,
    );
  };
  const addChildren = () => {
    const [to, first] = [queue(), name()];
    const nameOf = (index) => (index === 0 ? first : `${g.seqno}.${index}`);
    append(
      some(isFocused ? 2 : (maybe(6, 6, 16) ?? 2), (index) => ({
        kind: "child",
        name: nameOf(index),
        job: { queue: to, ...child(), ...(isFocused && index === 0 && { id: `child ${first}` }) },
        ...(hasSagas() && maybe({ undo: undo() })),
      })),
    );
  };

  /** Ends the attempt of this job, if it has one, and leaves the other attempts of its worker running. */
  const stop = ({ queue, id }) => {
    const one = held.findLast(
      (other) => other.queue === queue && other.id === id && g.sessions.includes(other.session),
    );
    if (one === undefined) return;
    g.session = one.session;
    work(one.worker, (other) => other === one);
  };
  const restartParent = () => {
    const parent = parents.length > 0 ? pick(...parents) : anyJob();
    run("cancel", { ...parent, ...(hasSagas() && seldom({ undo: false })) });
    if (chance(0.5)) g.entry("tick");
    stop(parent);
    run("retry", { ...parent, ...(hasSagas() && maybe({ failedSteps: true })) });
  };
  /** Workers call before the ticks that pass the cancel on. */
  const cancelFanOut = () => {
    const [one, to] = [attempt(), queue()];
    const childOf = (index) => ({
      kind: "child",
      name: `${g.seqno}.${index}`,
      job: { queue: to, priority: 9 + index },
    });
    append(some(6, childOf), one);
    run("cancel", ref(pick(one, one, ...parents)));
    work(queues.indexOf(to));
  };
  const tryStep = () => append([{ kind: "step", name: "flaky", error: pick("boom", "boom", undefined) }]);

  const retained = () => maybe({ count: pick(0, 2) }, { ms: pick(0, 100) }, { count: 20_000, ms: 300 });
  const limits = () => ({
    concurrency: maybe(3, null, null),
    groupConcurrency: maybe(1, 2, null),
    rate: maybe({ limit: pick(3, 40), perMs: pick(90, 900) }, null),
    maxWaiting: maybe(pick(2, 9), null, null),
    retention: chance(0.15) ? null : { done: retained(), failed: retained(), cancelled: retained() },
    ...(hasTenants() && {
      groupRate: maybe({ limit: pick(1, 2, 40), perMs: pick(90, 900) }, null),
      groupMaxWaiting: maybe(pick(1, 6), null, null),
      attempts: maybe(1, 2, null),
      backoffMs: maybe(0, 20.5, null),
      maxBackoffMs: maybe(30, null),
      jitter: maybe(0.3, null),
      failedHoldsKey: maybe(true, true, true, false, null),
    }),
    ...(hasTags() && { onEnd: maybe(...QUEUES, "ends", null) }),
  });
  const scheduleRef = () => ({ name: pick("m", "n"), queue: queue() });
  const schedule = () => {
    const input = {
      ...scheduleRef(),
      data: value(),
      ...pick({ everyMs: pick(100, 900) }, { cron: "* * * * *", timeZone: maybe("UTC"), nextAt: g.date + 200 }),
      ...runOptions(),
      missed: maybe("once", "skip"),
      overlap: maybe("allow", "skip"),
      ...(g.versions[JOBS] >= 6 && maybe({ madeBy: pick("schedule", "setSchedules") })),
      fits: maybe(true, false),
    };
    run("schedule", { ...input, replaces: seldom("q") ?? ask("getSchedule", input.name)?.schedule?.queue });
    const edit = () =>
      g.versions[JOBS] >= 7 && { ifFingerprint: seldom("old") ?? ask("getSchedule", input.name)?.fingerprint };
    if (chance(0.5)) run("schedule", { ...input, replaces: input.queue, ...edit() });
  };
  const get = () => {
    const ref = anyJob();
    const { timeline = [], dataParts, resultParts } = ask("get", ref) ?? {};
    const steps = timeline.map(({ name }) => ask(pick("stepResult", "readStep"), { ...ref, name }));
    for (const parts of [dataParts, resultParts, ...steps.map((step) => step?.parts)])
      if (parts) ask("part", { queue: seldom("r") ?? ref.queue, id: parts.id, index: pick(0, 1, 3) });
  };
  const list = () => {
    const input = {
      queue: queue(),
      state: maybe(...UNFINISHED, ...FINISHED),
      limit: pick(undefined, 1, 5),
      newestFirst: maybe(true, false),
      search: seldom("a", "boom"),
      ...(hasTenants() && maybe(filter())),
      ...(hasTags() && maybe({ tags: tags() }, { awaits: pick("", name()) })),
    };
    ask("list", { ...input, after: ask("list", input)?.next });
  };
  const bulk = (...states) => ({ queue: queue(), state: pick(...states), limit: maybe(2) });
  const changeMatching = (command: string, ...states) => {
    const batch = g.versions[JOBS] >= 7 && pick({}, { limit: 1 }, { limit: 2 });
    const search = g.versions[JOBS] >= 8 && maybe({ tags: tags() }, { awaits: pick("", name()) });
    const input = {
      queue: queue(),
      state: pick(...states),
      ...(command !== "pruneBatch" && { ...filter(), ...batch, ...search }),
    };
    const after = run(command, input)?.next;
    run(command, { ...input, after: after ?? seldom(`0:0:${g.seqno}`) });
  };
  const callStep = () => {
    const one = attempt();
    const step = { ...attemptRef(one), from: one.seen, maxBytes: pick(100, 99_999), name: name() };
    return { ...step, ...seldom({ isNested: true, outer: name() }), ...maybe({ undo: undo() }) };
  };
  const completion = () => {
    const ref = attemptRef(attempt());
    return orLarge(ref.queue, { ...ref, result: value(), buffers: seldom("0") }, "result");
  };
  /** A large result that several sessions wait for, before or after the job's end. */
  const awaitLarge = () => {
    const one = attempt();
    if (!hasParts() || one.worker === undefined) return;
    const { queue, id, token, worker, session } = one;
    const asReaders = (call) =>
      some(2, () => {
        g.session = pick(...g.sessions);
        call();
      });
    asReaders(() => run("follow", { queue, ids: [id] }));
    g.session = session;
    const outcomes = [{ id, token, ok: true, parts: staged(queue) }];
    run("work", { queue, worker, outcomes, take: 0, ...identity() });
    held = held.filter((other) => other !== one);
    reported = [...reported, one].slice(-10);
    asReaders(() => (chance(0.5) ? run("follow", { queue, ids: [id] }) : run("releaseResult", { queue, id })));
  };
  /** Leaves a fresh job held back by one byte beside an idle worker. Whatever frees quota next must wake that. */
  const holdBack = () => {
    const [one, step] = [attempt(), name()];
    if (g.versions[SYSTEM] < JOB_LEVELS.shortages || !hasSagas() || one.worker === undefined) return;
    append([note("started", step)], one);
    const fresh = { queue: one.queue, id: run("add", { queue: one.queue })?.id };
    const setFree = (freeBytes: number) =>
      g.entry("tick", { room: { shortage: { freeBytes, reserveBytes: 200, maxBegunBytes: 1e6 } } });
    let freeBytes = 0;
    for (let bit = 2 ** 14; bit >= 1; bit /= 2) {
      setFree(freeBytes + bit);
      if (ask("get", fresh)?.heldBy === "memory") freeBytes += bit;
    }
    setFree(freeBytes);
    answerWakes();
    g.session = one.session;
    work(one.worker, () => false);
    append([pick(note("void", step), { kind: "step", name: step })], one);
  };
  const addMany = (queue: string) => run("addMany", { queue, jobs: some(3, () => orLarge(queue, job(), "data")) });
  const send = (ref) => run("send", orLarge(ref.queue, { ...ref, ...stepValue() }, "value"));

  const actions: Actions = {
    add: [6 * load, () => run("add", queuedJob())],
    addMany: [3 * load, () => addMany(queue())],
    addInvalidJob: [0.2, () => g.callsOf("outbox").run("now", [{ ...queuedJob(), attempts: 0 }])],
    addJob: [1, () => g.callsOf("outbox").run(pick("now", "evenAtQuota", "inTick"), some(2, queuedJob))],
    work: [12, work],
    answerWakes: [10, answerWakes],
    report: [8, () => work(attempt().worker)],
    step: [2, () => run("step", { ...attemptRef(attempt()), ...stepValue() })],
    journal: [7, () => append(seldom([]) ?? some(2, record))],
    stream: [5, stream],
    read: [0.5, () => ask("read", { ...anyJob(), after: maybe(position) })],
    children: [6, addChildren],
    undo: [isFocused ? 14 : 7, () => append(undoRecords())],
    reschedule: [
      1,
      () => run("reschedule", { ...jobIn(...UNFINISHED), ...pick({ at: g.date + 9 }, { delayMs: pick(0, 70) }) }),
    ],
    restartParent: [isFocused ? 6 : 1, restartParent],
    cancelFanOut: [1, cancelFanOut],
    tryStep: [isFocused ? 6 : 1, tryStep],
    send: [4, () => send(jobIn("delayed", "running"))],
    cancel: [2, () => run("cancel", { ...jobIn(...UNFINISHED), ...(hasSagas() && { undo: maybe(true, false) }) })],
    retry: [
      3,
      () => run("retry", { ...jobIn("failed", "cancelled"), ...(hasSagas() && { failedSteps: maybe(true, false) }) }),
    ],
    remove: [1, () => run("remove", jobIn(...FINISHED))],
    follow: [2, () => run("follow", { queue: queue(), ids: some(3, () => anyJob().id), maxBytes: seldom(50) })],
    awaitLarge: [1, awaitLarge],
    holdBack: [0.5, holdBack],
    prune: [1, () => run("prune", { queue: queue(), state: pick(...FINISHED) })],
    retryAll: [1, () => run("retryAll", bulk("failed", "cancelled"))],
    cancelAll: [1, () => run("cancelAll", bulk(...UNFINISHED))],
    configure: [2, () => run("configure", { queue: queue(), ...limits() })],
    pause: [1, () => run(pick("pause", "resume", "resume", "resume", "resume"), queue())],
    retryMatching: [1, () => changeMatching("retryMatching", "failed", "cancelled")],
    cancelMatching: [0.5, () => changeMatching("cancelMatching", ...UNFINISHED)],
    pruneBatch: [0.3, () => changeMatching("pruneBatch", ...FINISHED)],
    pauseGroup: [
      1.5,
      () => run(pick("pauseGroup", "resumeGroup", "resumeGroup"), { queue: queue(), group: pick("g", "h") }),
    ],
    watch: [1, () => ask("watch", anyJob())],
    workers: [1, () => ask(pick("workers", "pausedGroups"), { queue: queue(), after: maybe("g", "1.1/0") })],
    schedule: [2, schedule],
    runSchedule: [2, () => run(pick("runSchedule", "unschedule"), scheduleRef())],
    get: [3, get],
    list: [1, list],
    queue: [1, () => ask(pick("counts", "queue"), queue())],
    queues: [1, () => ask(pick("queues", "schedules"), maybe({}, { after: "m" }))],
  };
  return { actions, queuedJob, callStep, completion };
}
