// Wherever a pause ends the session, every call still settles, and a holder that checks its lock never finds it held
// after it has moved on. `close` lets no lock move on while its callback runs. A generated script runs on two handles
// and a real node, once for each reading of the first one's clock.

import assert from "node:assert/strict";
import { builtInMachines } from "../../../../src/hosting/host/machines.ts";
import { startCore } from "../../../../src/kernel/client/core.ts";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { appOn, calledMachines, reservedSlots } from "../../../../src/services/app/app.ts";
import { CLIENT_SERVICES } from "../../../../src/services/app/services.ts";
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import { VirtualCluster } from "../../channels/virtual-cluster.ts";
import { type Pause, PausedProcess } from "./process.ts";
import { PLANNED, USERS } from "./users.ts";

const TTL_MS = 500;
/** The shorter pause ends the session in the client before the cluster ends it. */
const PAUSES_MS = [TTL_MS - 1, 2 * TTL_MS, 2 * TTL_MS];
const LIMIT_MS = 20_000;

/**
 * Checks one script with the pause at each reading, or at one in `every`. Counts the pauses, and those in which the
 * rival took a lock over.
 */
export async function checkScript(names: readonly string[], { seed, steps, every = 1 }) {
  const run = (pause?: Pause) =>
    new Script(names, seed, steps).run(pause).catch((cause) => {
      throw new Error(`${names}, seed ${seed}, ${steps} steps, pause ${JSON.stringify(pause)}: ${cause.stack}`);
    });
  const { readings } = await run();
  const reached = { pauses: 0, takeovers: 0 };
  for (let reading = 1; reading <= readings; reading += every) {
    reached.pauses++;
    const random = new Random(seed).fork(`pause ${reading}`);
    const [ms, first] = [random.pick(PAUSES_MS), random.pick(["timer", "input"] as const)];
    if ((await run({ reading, ms, isSuspension: random.chance(0.25), first })).hasTakeover) reached.takeovers++;
  }
  return reached;
}

class Script {
  random;
  cluster;
  users;
  /** The number of steps that may still be taken, also by listeners. */
  steps;
  /** When each holder was known to have begun, and when one found that it still held its lock. */
  beginnings = [];
  findings = [];
  /** When each callback ended whose lock only `close` could have taken. */
  stoppedWorks = [];
  unsettled = new Set();
  errors = [];
  isFinishing = false;

  constructor(names, seed, steps) {
    this.random = new Random(seed);
    this.cluster = new VirtualCluster({ seed, machine: undefined, machines: builtInMachines });
    this.users = names.map((name) => USERS[name](this));
    this.steps = steps;
  }

  async run(pause) {
    const { random, users } = this;
    await using cluster = await this.cluster.start();
    const [paused, rival] = [new Instance(this, "paused", pause), new Instance(this, "rival")];
    const begin = (instance) => {
      if (!this.isFinishing) for (const user of random.shuffle(users)) user.begin(instance);
    };
    // The rival always competes during the pause, and in some scripts it holds the locks first.
    paused.process.onPause = () => begin(rival);
    if (random.chance(0.3)) begin(rival);
    begin(paused);
    const play = async (instance, count) => {
      for (let n = 0; n < count; n++) await instance.sleep(random.pick([0, 1, 3, 10, 20])).then(() => instance.step());
    };
    const played = paused.call("the script", play(paused, this.steps));
    rival.call("the rival's script", play(rival, this.steps / 4));
    if (random.chance(0.25)) paused.call("an early close", played.then(paused.close));
    await this.until("the script ends", () => !this.unsettled.has(played));
    await cluster.clock.advance(TTL_MS / 3);
    this.steps = 0;
    this.isFinishing = true;
    for (const user of users) await user.finish(rival);
    await this.untilSettled(({ lastsUntilClose }) => !lastsUntilClose);
    for (const instance of [paused, rival]) instance.call("close", instance.sleep(0).then(instance.close));
    await this.untilSettled(() => true);
    return { readings: paused.process.readings, hasTakeover: this.#judge(paused, rival) };
  }

  async until(what, condition) {
    for (let ms = 1, waitedMs = 0; !(await condition()); waitedMs += ms, ms *= 2) {
      if (this.errors.length > 0) throw this.errors[0];
      assert.ok(waitedMs < LIMIT_MS, `it never happens that ${typeof what === "string" ? what : what()}`);
      await this.cluster.clock.advance(ms);
    }
  }

  untilSettled(isDue) {
    const due = () => [...this.unsettled].filter(isDue).map(({ what }) => what);
    return this.until(
      () => `these settle: ${due().join(", ")}`,
      () => due().length === 0,
    );
  }

  #judge(paused, rival) {
    if (this.errors.length > 0) throw this.errors[0];
    const successorsOf = ({ name, token }) => this.beginnings.filter((one) => one.name === name && one.token > token);
    for (const found of this.findings)
      for (const { at } of successorsOf(found))
        assert.ok(found.at <= at, `${found.name} was found held ${found.at - at} ms after it had moved on`);
    for (const work of this.stoppedWorks)
      for (const { at } of successorsOf(work))
        assert.ok(work.at <= at, `${work.name} moved on ${work.at - at} ms before its callback ended`);
    const isInPause = ({ instance, at }) => instance === rival && paused.process.isPausedAt(at);
    return this.findings.some(
      (found) => found.instance === paused && found.isCutOff?.() && successorsOf(found).some(isInPause),
    );
  }
}

/** One instance of a service, with what its code needs to take part in a script. */
class Instance {
  ttlMs = TTL_MS;
  isClosed = false;
  keepsLocks = true;
  #script;
  #holds = new Set();

  constructor(script, name, pause?) {
    const { cluster, random } = script;
    this.#script = script;
    this.name = name;
    this.process = new PausedProcess(cluster.clock, pause);
    const transport = this.process.through(cluster.transport());
    const options = { transport, environment: this.process, machines: calledMachines([]), reservedSlots };
    const core = startCore({ ...options, services: CLIENT_SERVICES, cluster: "memory://a", sessionTtlMs: TTL_MS });
    const cache = random.chance(0.5) && { minReuses: 0 };
    this.app = appOn(core, { machines: [], lockOptions: { cache }, node: undefined, defaultGraceMs: 100 });
    if (random.fork(name).chance(0.5))
      this.app.kv.onSession(() => {
        this.step();
        void this.app.kv.session;
      });
  }

  sleep = (ms) => new Promise((resolve) => this.process.setTimer(ms, resolve));

  close = () => {
    const { random } = this.#script;
    const options = {
      drainLocks: random.pick([undefined, undefined, true, false]),
      graceMs: random.pick([0, 20, 150]),
    };
    if (!this.isClosed) this.keepsLocks = options.drainLocks !== false;
    this.isClosed = true;
    return this.app.close(options);
  };

  /** Also serves as every listener and callback, so that these call the client in the middle of its own work. */
  step = () => {
    const script = this.#script;
    this.check();
    if (script.steps <= 0 || this.isClosed) return;
    script.steps--;
    script.random.pick(script.random.pick(script.users).steps)(this);
  };

  /** The call must settle. It may reject, but only with an error of the product or the script. */
  call(what, promise, { lastsUntilClose = false } = {}) {
    const { unsettled, errors } = this.#script;
    const call = promise
      .catch((error) => void (error instanceof ViewstampError || error === PLANNED || errors.push(error)))
      .finally(() => unsettled.delete(call));
    unsettled.add(Object.assign(call, { what: `${what} (${this.name})`, lastsUntilClose }));
    return call;
  }

  /** Checks the lock now, and at each step until it is lost or the returned function is called. */
  hold(name, token, signal, isHeld = () => !signal.aborted) {
    const hold = { instance: this, name, token, isCutOff: () => signal.aborted };
    const check = () => {
      const at = this.process.time;
      if (!isHeld()) return void this.#holds.delete(check);
      for (const list of [this.#script.beginnings, this.#script.findings]) list.push({ ...hold, at });
    };
    signal.addEventListener("abort", this.step);
    return this.checking(check);
  }

  /** Call when the callback of a lock without a time limit ends. After a pause, the lock may have expired. */
  ended(name, token) {
    const { hasPaused, time } = this.process;
    if (this.keepsLocks && !hasPaused) this.#script.stoppedWorks.push({ name, token, at: time });
  }

  checking(check) {
    this.#holds.add(check);
    check();
    return () => void this.#holds.delete(check);
  }

  /** The first check can reveal the end of the session to the others, so the order varies. */
  check() {
    // The pause may also come in the program's own code, just before a check.
    this.process.now();
    for (const check of this.#script.random.shuffle([...this.#holds])) if (this.#holds.has(check)) check();
  }
}
