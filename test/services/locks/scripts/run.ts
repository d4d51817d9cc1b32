// Runs a script on lock clients with the real lock machine behind them, and reports the invariants that it broke.
import { checkedController } from "../../../../src/kernel/client/checked-signal.ts";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { LockClient, whenReturned } from "../../../../src/services/locks/client/client.ts";
import { Shutdown } from "../../../../src/services/locks/client/shutdown.ts";
import { FakeCore, FakeLockService } from "../fake-lock-service.ts";
import { codeOf, held, isInTurn } from "../support.ts";
import type { Script } from "./script.ts";

const EXPECTED_ERRORS = ["AbortError", "Timeout", "LockLost", "Closed", "SessionExpired", "RangeError"];

/** Checks the session, and opens one, wherever the real core does. */
class CheckingCore extends FakeCore {
  override checksItself = true;

  override openSession() {
    void this.session;
    return super.openSession();
  }

  override execute(machine, command, input, options) {
    if (options?.session !== undefined) return super.execute(machine, command, input, options);
    return this.openSession().then(({ id }) => super.execute(machine, command, input, { session: id }));
  }

  override noticed(session, notice) {
    void this.session;
    super.noticed(session, notice);
  }

  override close() {
    void this.session;
    return super.close();
  }
}

class Run {
  readonly script: Script;
  readonly world: FakeLockService;
  readonly broken: string[] = [];
  readonly unsettled = new Set<{ label: string }>();
  /** The sessions that the cluster has ended during a pause. */
  readonly expired = new Set();
  /** Every lock that was handed over. */
  readonly locks = [];
  readonly #pauseAt: number;
  readings = 0;
  checksAfterLoss = 0;

  constructor(script: Script, pauseAt: number) {
    const { seed, latencyMs, tokens, repeats } = script;
    this.script = script;
    this.#pauseAt = pauseAt;
    const delays = { request: latencyMs, reply: latencyMs, notice: 2 * latencyMs };
    this.world = Object.assign(new FakeLockService({ seed }), { delays, tokens, repeats });
  }

  /** The environment of a client, whose process is paused just before the chosen reading of the clock. */
  environment(pause: () => void) {
    const { clock } = this.world;
    const now = () => {
      if (++this.readings === this.#pauseAt) pause();
      return clock.now();
    };
    return {
      now,
      wallNow: now,
      setTimer: (ms, callback) => clock.setTimer(ms, callback),
      afterIteration: (callback) => clock.afterIteration(callback),
      random: () => clock.random(),
      randomId: () => clock.randomId(),
    };
  }

  /** Resolves when the call has settled. */
  async follow(label: string, call: Promise<unknown>) {
    const entry = { label };
    this.unsettled.add(entry);
    await call.catch((error) => {
      if (!EXPECTED_ERRORS.includes(codeOf(error))) this.broken.push(`${label} failed with ${error.stack}`);
    });
    this.unsettled.delete(entry);
  }

  /** Reads no clock, because a check by the test would end the session before the script notices the pause. */
  granted(label: string, lock) {
    const isLive = (one) => !one.isOver && !this.expired.has(one.claim.session);
    // A holder learns of a steal only after the next holder has begun.
    if (!this.script.hasSteals && isLive(lock)) {
      const others = this.locks.filter((other) => other.claim.name === lock.claim.name && isLive(other));
      const isPermit = lock.claim.name !== lock.name;
      if (isPermit ? others.length > 1 : others.some(({ mode }) => mode === "exclusive" || lock.mode === "exclusive"))
        this.broken.push(`${label} got ${lock.name} beside another holder`);
    }
    this.locks.push(lock);
  }

  /** A pause in the middle of a check may come after its reading of the clock, so only earlier pauses count. */
  check(label: string, lock, bySignal: boolean) {
    const hasMovedOn = (lock.locks ?? [lock]).some((one) => !one.isOver && this.expired.has(one.claim.session));
    if (hasMovedOn) this.checksAfterLoss++;
    try {
      if (bySignal) lock.signal.throwIfAborted();
      else lock.assertHeld();
      if (hasMovedOn) this.broken.push(`${label} found its lock held after its session had expired`);
    } catch (error) {
      if (codeOf(error) !== "LockLost") this.broken.push(`the check of ${label} threw ${error.stack}`);
    }
  }
}

/** One process, which carries out the actions of a script. */
class Actor {
  readonly #run: Run;
  readonly #name: string;
  readonly #core: FakeCore;
  readonly #shutdown: Shutdown;
  readonly #client: LockClient;
  readonly #holds = [];
  readonly #controllers: AbortController[] = [];
  #common = new AbortController();
  /** Like the signal of a job, this one checks the session when it is read. */
  #job = checkedController(() => void this.#core.session);
  #losses = 0;
  #keepsLocks = true;

  constructor(run: Run, name: string) {
    const { world, script } = run;
    this.#run = run;
    this.#name = name;
    const environment = run.environment(() => this.#pause());
    this.#core = new CheckingCore(world, name, environment);
    world.cores.push(this.#core);
    this.#shutdown = new Shutdown(environment);
    // Another part of the handle may hear of the end of a session before the lock client does, or after it.
    const listen = () => this.#core.onSession(({ type }) => type === "lost" && this.#lost());
    if (script.seed % 2 === 0) listen();
    this.#client = new LockClient(this.#core, { cache: script.cache }, this.#shutdown);
    if (script.seed % 2 === 1) listen();
  }

  /** Every callback and listener passes through here. `own` is the lock whose callback or listener acts. */
  act(actions, own?) {
    if (this.#holds.length > 0 && isInTurn(this.#holds[0].lock))
      this.#run.broken.push("a user's code ran inside a turn");
    for (const action of actions) this.#actions[action.do](action, own);
  }

  readonly #actions = {
    ask: (action) => this.#ask(action),
    release: ({ which }) => this.#release(recent(this.#holds, which)?.lock),
    releaseOwn: (_, own) => this.#release(own),
    abort: ({ which }) => {
      const common = this.#common;
      if (which >= 0.3) return recent(this.#controllers, which)?.abort();
      this.#common = new AbortController();
      common.abort();
    },
    check: ({ which }) => {
      for (const { label, lock } of this.#holds.slice(-4)) this.#run.check(label, lock, which < 0.5);
    },
    block: ({ ms }) => this.#run.world.clock.jump(ms),
    query: () => this.#follow("query", this.#client.query()),
    // As `commit` does.
    uncache: ({ which }) => {
      const { claim, isOver } = recent(this.#holds, which)?.lock ?? {};
      if (!isOver) claim?.keeper.uncache(claim);
    },
    return: ({ name }) => this.#follow("whenReturned", whenReturned(this.#client, name)),
    close: () => this.#follow("close", this.#client.close({ graceMs: 105 })),
    closeAtOnce: () => {
      this.#keepsLocks &&= this.#shutdown.hasBegun;
      return this.#follow("close", this.#client.close({ drainLocks: false }));
    },
    drain: () => this.#follow("drain", this.#shutdown.close({ drainLocks: true, graceMs: 10 })),
    failOver: () => this.#run.world.failOver(),
    transient: () => this.#core.failures.push({ code: "Timeout", isExecuted: true }),
    lose: () => this.#core.lose("planted"),
    expire: () => this.#pause(),
  };

  #pause() {
    const { world, script, expired } = this.#run;
    world.clock.jump(script.pauseMs);
    expired.add(this.#core.expire());
    world.clock.at(world.clock.now() + script.noticedAfterMs, () => void this.#core.session);
  }

  #lost() {
    const job = this.#job;
    this.#job = checkedController(() => void this.#core.session);
    job.abort(new ViewstampError("SessionExpired", "the job is lost"));
    this.act(++this.#losses <= 2 ? this.#run.script.onLost : []);
  }

  #follow(what: string, call: Promise<unknown>) {
    return this.#run.follow(`${what} of client ${this.#name}`, call);
  }

  #release(lock) {
    if (lock !== undefined) void this.#follow("release", lock.release());
  }

  #ask(request) {
    const { id, method, names, after } = request;
    const options = { ...request.options, ...(request.options.signal && { signal: this.#signal(request.options) }) };
    const given = Object.keys(options).length === 0 ? [] : [options];
    const target = method.endsWith("All") ? names : names[0];
    const work = (lock) => (lock === null ? undefined : this.#work(request, lock));
    const workAndDispose = async (lock) => {
      try {
        await work(lock);
      } finally {
        await lock?.[Symbol.asyncDispose]();
      }
    };
    const call =
      method === "permit"
        ? this.#client.semaphore(target, 2).request(...given, work)
        : method.startsWith("request")
          ? this.#client[method](target, ...given, work)
          : this.#client[method](target, ...given).then(workAndDispose);
    void this.#follow(`request ${id}`, call).then(() => this.act(after));
  }

  #signal({ signal }) {
    if (signal === "common") return this.#common.signal;
    if (signal === "job") return this.#job.signal;
    if (signal === "lock") return this.#holds.at(-1)?.lock.signal;
    this.#controllers.push(new AbortController());
    return this.#controllers.at(-1).signal;
  }

  #work({ id, method, hold, throws, listens, inside, onAbort }, lock) {
    const label = `request ${id} of client ${this.#name}`;
    for (const one of lock.locks ?? [lock]) this.#run.granted(label, one);
    this.#holds.push({ label, lock });
    if (listens) lock.signal.addEventListener("abort", () => this.act(onAbort, lock));
    this.act(inside, lock);
    const end = () => {
      // The law of `close`: it takes no lock from a callback that runs.
      const isTaken = (lock.locks ?? [lock]).some(({ loss }) => loss?.data.reason === "closed");
      if (isTaken && this.#keepsLocks && !method.startsWith("acquire"))
        this.#run.broken.push(`${label} lost its lock to close`);
      if (id % 2 === 0) this.#run.check(label, lock, id % 4 === 0);
      if (throws) throw new RangeError("the callback's own error");
    };
    if (hold === 0) return end();
    const { clock } = this.#run.world;
    return new Promise<void>((resolve) => (hold === "microtask" ? resolve() : clock.setTimer(hold, resolve))).then(end);
  }
}

/** One of the last three. */
function recent(all, which: number) {
  return all.at(-1 - Math.floor(which * Math.min(3, all.length)));
}

/** `pauseAt` counts the readings of the clock by all clients, from 1. The pause ends the session of the reader. */
export async function runScript(script: Script, pauseAt = 0) {
  const run = new Run(script, pauseAt);
  const { world, broken } = run;
  const actors = Array.from({ length: script.clients }, (_, index) => new Actor(run, `${index + 1}`));
  for (const { afterMs, client, actions } of script.steps) {
    await world.clock.advance(afterMs);
    actors[client].act(actions);
  }
  await world.clock.advance(30_000);
  for (const { label } of run.unsettled) broken.push(`${label} never settled`);
  if (world.clock.timers > 0) broken.push("a timer is left");
  for (const lock of await held(world)) broken.push(`${lock} was never released`);
  return { broken, readings: run.readings, grants: run.locks.length, checksAfterLoss: run.checksAfterLoss };
}
