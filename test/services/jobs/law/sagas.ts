// The law of undo: a job ends done with nothing undone, or failed or cancelled with each recorded step undone, newest
// first. From its first step with an undo on, its error names or counts each step that is not. The reference is a
// ledger of the effects outside the cluster.
// The law of retryAll: within the family of one root job, no step that has an undo or a result is in effect under two
// keys.
import { PermanentError } from "../../../../src/services/jobs/client/failures.ts";
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { Loose } from "../support.ts";
import type { Campaign } from "./check.ts";
import { generate, interpret } from "./programs.ts";
import { SHAPES } from "./shapes.ts";
import { connect, World } from "./worlds.ts";

const UNDO_ATTEMPTS = 4;
const RETRY_ROUNDS = 2;
const ROUND_MS = 3_600_000;
const DAY_MS = 86_400_000;

/** Adds undos, time limits, rethrows, one of `SHAPES` and a bad end to a generated handler. */
export function generateSaga(seed: number) {
  const random = new Random(seed + 0x5a6a);
  const time = () => random.integer(1000, 200_000);
  const jobOptions = () => ({
    attempts: random.pick([1, 2, 3]),
    timeLimitMs: random.chance(0.25) ? 2 * time() : undefined,
  });
  // Without sagas that undo every step, retryAll would pass over nearly all.
  const undoChance = random.pick([0.7, 0.7, 1]);
  const extend = (node) => {
    const undo = random.chance(undoChance)
      ? {
          ms: time() >> 8,
          failures: random.pick([0, 0, 0, 0, 1, 2, 9]),
          writes: random.pick([...Array(16).fill(0), 20, 20, 20, 5000]),
        }
      : undefined;
    const parts = node.parts?.map(extend);
    if (node.op === "child") return { ...node, parts, undo, options: jobOptions() };
    if (node.op !== "step") return { ...node, parts, rethrows: node.op === "try" && random.chance(0.4) };
    const options = { ...node.options, timeLimitMs: random.chance(0.2) ? time() : undefined };
    return { ...node, undo, options, heedsSignal: random.chance(0.3), declinesAt: node.ms % 5 };
  };
  const end = random.pick(["returns", "returns", "throws", "throwsForGood"]);
  const program = extend(generate(seed));
  const shape = random.chance(0.5) ? random.pick(Object.keys(SHAPES)) : undefined;
  if (shape !== undefined) {
    const { failures = 0, isFirst } = SHAPES[shape];
    const parts = [failures, 0].map((failures, n) => extend({ op: "step", name: `x${n}`, ms: time(), failures }));
    program.parts.splice(isFirst ? 0 : random.pick([0, 1, 2]), 0, { op: "shape", parts });
  }
  return { program, shape, end, options: jobOptions() };
}

class Ledger extends World {
  tries: Loose[] = [];
  undos: Loose[] = [];
  children = new Map<string, Loose>();
  crashes = 0;
  repeats: string[] = [];
  fullQueue = "audit";
  jobs: Loose;
  shape: Loose;
  /** What the shape has noted. */
  seen: unknown[] = [];
  isDeployed = false;
  /** The tokens of the runs that take the order to be free, so that their undos do nothing. */
  freeRuns = new Set<bigint>();
  #events = 0;
  /** The idempotency key under which each step is in effect, by account and name. */
  #inEffect = new Map<string, string>();
  #accounts = new Map<string, string>();

  /** A child shares its root's account. It may run again only if its parent has undone it. */
  accountOf({ id, idempotencyKey }) {
    if (!this.#accounts.has(idempotencyKey)) this.#accounts.set(idempotencyKey, this.children.get(id)?.account ?? id);
    return this.#accounts.get(idempotencyKey);
  }

  #takeEffect(name: string, job, counts: boolean) {
    const entry = `${this.accountOf(job)}/${name}`;
    if ((this.#inEffect.get(entry) ?? job.idempotencyKey) !== job.idempotencyKey)
      this.repeats.push(`${name} is in effect under two keys`);
    if (counts) this.#inEffect.set(entry, job.idempotencyKey);
  }

  /** A step without an undo counts once its result is recorded. */
  noteResults({ timeline = [] }) {
    for (const { name, node, value, id, idempotencyKey } of this.tries)
      if (!node.undo && value && timeline.some(({ result }) => result === value))
        this.#takeEffect(name, { id, idempotencyKey }, true);
  }

  override async effect(name: string, node, job, context) {
    const number = this.tries.filter((one) => one.name === name).length + 1;
    const one: Loose = {
      id: job.id,
      token: job.token,
      idempotencyKey: job.idempotencyKey,
      name,
      node,
      began: ++this.#events,
    };
    const { signal } = context ?? job;
    this.tries.push(one);
    // Any other failure is a lost reply.
    one.isDeclined = number <= node.failures && number === node.declinesAt;
    if (!one.isDeclined) this.#takeEffect(name, job, node.undo !== undefined);
    await new Promise((resolve) => {
      void this.sleep(node.ms).then(resolve);
      if (node.heedsSignal) signal.addEventListener("abort", resolve);
    });
    Object.assign(one, { ended: ++this.#events, at: this.clock.elapsedMs, wasAborted: signal.aborted });
    if (node.heedsSignal) signal.throwIfAborted();
    if (number <= node.failures) throw new (one.isDeclined ? PermanentError : RangeError)(`${name}#${number}`);
    return (one.value = `${name}#${number}`);
  }

  override undoOptions(name: string, node, job) {
    if (node.op === "child") {
      const undone = this.undos.filter((one) => one.name === name && one.hasSucceeded).length;
      const account = `${this.accountOf(job)}/${undone}`;
      this.children.set(name, { parent: job.id, node, account });
    }
    const undo = async (value) => {
      const number = this.undos.filter((one) => one.name === name).length + 1;
      const one: Loose = { id: job.id, name, value, began: ++this.#events };
      this.undos.push(one);
      await this.sleep(node.undo.ms);
      one.ended = ++this.#events;
      if (number <= node.undo.failures) throw new RangeError(`undo of ${name}`);
      if (node.undo.writes) await this.jobs.add("audit", "x".repeat(node.undo.writes));
      one.hasSucceeded = true;
      one.isSkipped = this.freeRuns.has(job.token);
      if (one.isSkipped) return;
      this.#inEffect.delete(`${this.accountOf(job)}/${name}`);
    };
    return node.undo && { undo, undoAttempts: UNDO_ATTEMPTS };
  }

  /** The tries that are under way, or have only just ended, may never be recorded. */
  orphan(matches: (one) => boolean) {
    for (const one of this.tries) if (matches(one) && (one.at ?? Infinity) >= this.clock.elapsedMs) one.isOrphan = true;
  }
}

export async function runSaga({ program, shape, end, options }, { cancelAt = -1, crashAt = -1, isRetried = false }) {
  const ledger: Loose = new Ledger();
  const reports: Loose[] = [];
  let points = 0;
  const again = (call) =>
    call().catch((error) => (error.code === "SessionExpired" ? again(call) : Promise.reject(error)));
  const onPoint = () => {
    ledger.isDeployed ||= points === cancelAt || points === crashAt;
    if (points === cancelAt) void again(() => jobs.cancel("q", "root"));
    if (points++ !== crashAt) return;
    ledger.crashes++;
    ledger.orphan(() => true);
    engine.loseSession();
  };
  const { jobs, engine, expected } = connect(ledger, true, onPoint, async () => ({ done: false }));
  Object.assign(ledger, { jobs, shape: SHAPES[shape] });
  const handler = async (job) => {
    await interpret(job.data.program ?? program, job, ledger, job.data.suffix);
    if (job.id === "root" && end !== "returns") throw end === "throws" ? new RangeError(end) : new PermanentError(end);
    // A job that ends gives up a try that has exceeded its time limit, even if a cancel then overtakes the report.
    const isTimedOut = ({ token, node }) => token === job.token && node.options.timeLimitMs <= node.ms;
    if (!job.signal.aborted) ledger.orphan(isTimedOut);
    return job.id;
  };
  jobs.work("q", handler, { concurrency: 100, onError: (error, job) => reports.push({ error, ...job }) });
  const ends = new Map<string, Loose>();
  const awaitEnd = async (id) => {
    await jobs.result("q", id).catch(() => {});
    ends.set(id, await again(() => jobs.get("q", id)));
  };
  const faults: string[] = [];
  let retried = 0;
  const awaitAll = async () => {
    await jobs.add("q", {}, { id: "root", ...options });
    await awaitEnd("root");
    for (const id of ledger.children.keys()) await awaitEnd(id);
    // Whatever is still running shows its effect.
    await ledger.sleep(200_001);
    for (const job of ends.values()) if (job) faults.push(...faultsOf(job, ledger, ends, reports));
    faults.push(...(ledger.shape?.faults?.(ends.get("root"), ledger, reports) ?? []));
    const stuck = [...ends.values()].filter((job) => job?.timeline?.some(({ undo }) => undo?.state === "failed"));
    if (stuck.length > 0 && !isRetried) await ledger.sleep(2 * DAY_MS);
    for (const { id } of stuck)
      if (!(await again(() => jobs.get("q", id)))) faults.push(`${id} has expired with undos left`);
    for (let round = 0; isRetried && faults.length === 0 && round < RETRY_ROUNDS; round++) {
      expected.clear();
      for (const id of ["root", ...ledger.children.keys()])
        ledger.noteResults((await again(() => jobs.get("q", id))) ?? {});
      for (const state of ["failed", "cancelled"] as const) retried += await again(() => jobs.retryAll("q", state));
      if (retried > 0) await ledger.sleep(ROUND_MS);
    }
  };
  // Many of these sagas are meant to be skipped by retryAll, whose warnings would bury the output.
  const { warn } = console;
  console.warn = (text) => String(text).includes("retryAll skips") || warn(text);
  const { value: problem } = await ledger.finish(awaitAll(), engine, 3 * DAY_MS).finally(() => (console.warn = warn));
  return { faults: problem ? [problem] : faults.concat(ledger.repeats), points, retried, ledger, ends };
}

function* faultsOf({ id, state, error = "" }, ledger, ends, reports) {
  const [tries, undos] = [ledger.tries, ledger.undos].map((all) => all.filter((one) => one.id === id));
  const finals = reports.filter((one) => one.id === id && one.isLastAttempt);
  if (state === "done") {
    if (undos.length > 0) yield `${id} is done, but has undone ${undos[0].name}`;
    if (finals.length > 0 && !ledger.crashes) yield `${id} is done after its last attempt failed`;
    return;
  }
  if (state === "failed" && !ledger.crashes && finals.filter((one) => !one.isUndoing).length !== 1)
    yield `the last attempt of ${id} is not reported once`;
  const isNamed = (name) => error.includes(`"${name}" (`);
  const counted = new Set<string>();
  const isTold = (name) => isNamed(name) || counted.add(name).size <= Number(/, and (\d+) more/.exec(error)?.[1] ?? 0);
  if (error.includes("was rethrown")) yield "a rethrow is blamed without reason";
  // A replay that takes another path may not reach an undo. The error must then say so.
  const mayMissUndos = id === "root" && ledger.shape?.hidesUndos;
  const firstUndo = undos[0]?.began ?? Infinity;
  const firstUndoable = tries.find(({ node }) => node.undo)?.began;
  for (const { name, began, ended, isOrphan } of tries)
    if (began >= firstUndoable && ended > firstUndo && !isOrphan) yield `${name} ran beside an undo`;
  for (const { name, node, began, value, isOrphan } of tries.filter(({ node }) => !node.undo)) {
    const isLeft = began > firstUndoable && value && !isOrphan && !(node.options.timeLimitMs <= node.ms);
    if (isLeft && !isTold(name)) yield `${name} has no undo, and is not named`;
    if (isNamed(name) && !tries.some((one) => one.name === name && one.value)) yield `${name} is named without reason`;
    if (isNamed(name) && !ledger.crashes && !finals.some((one) => one.error.message.includes(`"${name}"`)))
      yield `${name} has no undo, and is not reported`;
  }
  const calls = new Map<string, Loose>();
  for (const { name, node } of tries.filter(({ node }) => node.undo)) {
    const own = tries.filter((one) => one.name === name);
    const isUnsure = own.some((one) => one.isOrphan || one.wasAborted || !(one.value || one.isDeclined));
    calls.set(name, { node, effects: own.filter(({ value }) => value), mayBeNamed: isUnsure || ledger.crashes > 0 });
    const isInDoubt = own.some((one) => (one.wasAborted || !one.isDeclined) && !one.value);
    if (isInDoubt && !isTold(name) && !undos.some((one) => one.name === name))
      yield `${name} is in doubt, and is not named`;
  }
  for (const [name, { parent, node }] of ledger.children) {
    const child = ends.get(name);
    if (parent !== id || !node.undo || child === undefined) continue;
    const effects = child.state === "done" ? [{ value: name, at: child.at }] : [];
    calls.set(name, { node, effects, mayBeNamed: child.state !== "done" });
    if (child.error?.startsWith("not undone") && !isTold(name)) yield `${id} hides what ${name} has not undone`;
    if (child.at > ends.get(id).at) yield `${name} has outlived its parent`;
    if (ledger.undos.some((one) => one.id === name && one.began > firstUndo)) yield `${id} did not wait for ${name}`;
  }
  for (const [name, { node, effects, mayBeNamed }] of calls) {
    const own = undos.filter((one) => one.name === name);
    const failsForGood = node.undo.failures >= UNDO_ATTEMPTS || node.undo.writes > 1024;
    // The first try may have shared the replay of a newer undo, which the later ones lack.
    const isCutOff =
      !own.some((one) => one.hasSucceeded) &&
      reports.some((one) => one.error.message.includes(`did not reach the undo of "${name}"`));
    if (own.some((one) => one.isSkipped) || (mayMissUndos && (own.length === 0 || isCutOff) && effects.length > 0)) {
      if (!isTold(name)) yield `${name} is still in effect, and is not named`;
      continue;
    }
    if (own.length === 0) {
      if (effects.some((one) => !one.isOrphan || !isTold(name))) yield `${name} has returned, and is not undone`;
      if (isNamed(name) && !mayBeNamed) yield `${name} is named without reason`;
      continue;
    }
    if (Math.abs(own.length - (failsForGood ? UNDO_ATTEMPTS : node.undo.failures + 1)) > ledger.crashes)
      yield `the undo of ${name} had ${own.length} tries`;
    if ((failsForGood ? !isTold(name) : isNamed(name)) || failsForGood === own.some((one) => one.hasSucceeded))
      yield `the error is wrong about ${name}`;
    if (failsForGood && !ledger.crashes && !finals.some((one) => one.error.message.includes(`"${name}"`)))
      yield `the failed undo of ${name} is not reported`;
  }
  let previous = { at: Infinity, ended: 0 };
  for (const { name, value, began, ended } of undos) {
    const effect = calls.get(name)?.effects.find((one) => one.value === value);
    if (effect === undefined) yield `${name} is undone with ${value}, which it did not return`;
    else if (effect.at > previous.at) yield `${name} is undone after an older step`;
    if (began < previous.ended && !ledger.crashes) yield `the undo of ${name} ran beside another`;
    previous = { at: effect?.at, ended };
  }
  if (tries.some(({ began }) => began > firstUndo)) yield `a step of ${id} began after an undo`;
}

/**
 * Every handler runs undisturbed, with a cancel, with a crash and with both. An exhaustive one has each at every point.
 */
export async function checkSagas({ firstSeed = 1, handlers, exhaustiveEvery = 1 }: Campaign) {
  const totals = { runs: 0, undos: 0, retried: 0 };
  for (let seed = firstSeed; seed < firstSeed + handlers; seed++) {
    const saga = generateSaga(seed);
    const random = new Random(seed);
    const plans: Loose[] = [{}];
    for (const plan of plans) {
      const { faults, points, retried, ledger, ends } = await runSaga(saga, plan);
      totals.runs++;
      totals.retried += retried;
      totals.undos += ledger.undos.length;
      if (faults.length > 0) {
        const parts = [
          saga,
          ledger.tries.map(({ node, token, ...one }) => one),
          ledger.undos,
          [...ends.values()].map((job) => [job?.id, job?.state, job?.error]),
        ];
        const story = parts.map((part) => JSON.stringify(part)).join("\n  ");
        return { ...totals, violation: `seed ${seed}, ${JSON.stringify(plan)}: ${faults.join("; ")}\n  ${story}` };
      }
      if (plans.length > 1) continue;
      for (const at of (seed - firstSeed) % exhaustiveEvery === 0 ? Array(points).keys() : [seed % points])
        plans.push(
          { cancelAt: at, isRetried: true },
          { crashAt: at, isRetried: at === seed % points },
          { cancelAt: at, crashAt: at + random.integer(1, 10) },
        );
    }
  }
  return { ...totals, violation: undefined };
}
