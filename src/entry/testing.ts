/**
 * Tests an application without a cluster: the handle of `open` on the real machines, in memory, with its own clock.
 *
 * @example
 * ```ts
 * import { openTest } from "viewstamp/testing";
 *
 * await using app = await openTest();
 * app.jobs.work("remind", ({ data }) => console.log("reminding", data));
 * await app.jobs.add("remind", "ada", { delayMs: 86_400_000 });
 * await app.advance(86_400_000);
 * ```
 * @module
 */

import { ignoreDroppedPromises } from "../hosting/setup/dropped-promises.ts";
import { AcceptedWrites } from "../kernel/client/accepted-writes.ts";
import { typedClient } from "../kernel/client/connect.ts";
import { PromiseClient } from "../kernel/client/core.ts";
import { numbersOf } from "../kernel/client/options.ts";
import { writeQueueOf } from "../kernel/client/write-queue.ts";
import { checkMachines } from "../kernel/machine/definitions/combine.ts";
import type { AnyMachine } from "../kernel/machine/definitions/definition.ts";
import { Combination } from "../kernel/machine/replicated.ts";
import {
  checkNumber,
  checkOption,
  checkWhole,
  MAX_TIMEOUT_MS,
  refuseUnknown,
} from "../kernel/protocol/option-checks.ts";
import { CORE_DEFAULTS } from "../kernel/protocol/options.ts";
import { MachineChecks } from "../kernel/replica/checks/machine-checks.ts";
import { systemEnvironment, warn } from "../kernel/time/environment.ts";
import { printable } from "../kernel/util/printable.ts";
import { type App, appOn, calledMachines, reservedSlots } from "../services/app/app.ts";
import { CLIENT_SERVICES } from "../services/app/services.ts";
import { withSystem } from "../services/assembly/machines.ts";
import { runningJobs } from "../services/jobs/client/client.ts";
import type { UntypedQueues } from "../services/jobs/client/types.ts";
import { viewstampJobs } from "../services/jobs/machine/machine.ts";
import { kv } from "../services/kv/machine.ts";
import { locks } from "../services/locks/machine/machine.ts";
import { TestClock } from "../testing/clock.ts";
import { Driver } from "../testing/driver.ts";
import { TestEngine } from "../testing/engine.ts";
import { resultWithWarning } from "../testing/stalled-results.ts";

/** The options of `openTest`. */
export interface TestOptions<Machines extends readonly AnyMachine[] = readonly AnyMachine[]> {
  /** The date at which the test's clock starts, as a `Date` or in milliseconds since 1970. Default: `Date.now()`. */
  readonly now?: Date | number | undefined;
  /** Your own machines. */
  readonly machines?: Machines | undefined;
  /**
   * For how many real milliseconds `advance` waits for a running handler before it lets time pass anyway. Default 1000.
   */
  readonly handlerWaitMs?: number | undefined;
  /**
   * After how many real milliseconds without coming to rest `advance` and `drain` reject with `Timeout`.
   * Default 30 000.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * Replays a job's handler after each step that succeeds, as a crash at that point would. This finds what a replay
   * loses, but calls the mocks outside steps several times. Default false.
   */
  readonly replay?: boolean | undefined;
}

/**
 * The handle of `open`, with control over time. By default, `close` gives jobs and lock callbacks no grace.
 *
 * A `timeoutMs` of a lock request or of `jobs.result` ends after that much real time, or as soon as you `advance` by
 * that much. Under fake timers, the real timeout may never fire, so use `advance`.
 */
export interface TestApp<
  Queues extends object = UntypedQueues,
  Returns extends object = Record<never, never>,
  Machines extends readonly AnyMachine[] = readonly [],
> extends App<Queues, Returns, Machines> {
  /** The date on the test's clock, in milliseconds since 1970. Only `advance` changes it. */
  readonly now: number;
  /**
   * Moves the clock, and runs what becomes due, in order: delayed jobs, retries, each slot of a schedule, TTLs and time
   * limits. The session survives.
   * @throws {ViewstampError} `InvalidOptions`, `Timeout`, `Closed`
   */
  advance(ms: number): Promise<void>;
  /**
   * Waits until no handler is running and no worker can take a job. The clock stays where it is.
   * @throws {ViewstampError} `Timeout`, `Closed`
   */
  drain(): Promise<void>;
  /** Ends the session as a long outage would: locks and ephemeral keys are lost, and running handlers are aborted. */
  loseSession(): Promise<void>;
}

/** The greatest time that a `Date` can hold. */
const MAX_DATE_MS = 8.64e15;

/**
 * Opens an empty application in memory. It uses no file, port or environment variable, so tests can run side by side.
 *
 * @example
 * ```ts
 * const app = await openTest({ now: new Date("2030-01-01T00:00Z"), machines: [stock] });
 * ```
 *
 * @throws {ViewstampError} `InvalidOptions`
 */
export async function openTest<
  Queues extends object = UntypedQueues,
  Returns extends object = Record<never, never>,
  const Machines extends readonly AnyMachine[] = readonly [],
>(options: TestOptions<Machines> = {}): Promise<TestApp<Queues, Returns, Machines>> {
  refuseUnknown(options, ["now", "machines", "handlerWaitMs", "timeoutMs", "replay"], "openTest");
  const { now = Date.now(), machines = [], handlerWaitMs = 1000, timeoutMs = 30_000, replay = false } = options;
  // A fake `Date`, or one of another realm, fails `instanceof`.
  const date = now?.valueOf();
  checkOption(
    Number.isInteger(date) && date >= 0 && date <= MAX_DATE_MS,
    "now",
    "a Date, or whole milliseconds since 1970",
    now,
  );
  checkNumber("handlerWaitMs", handlerWaitMs, 0, MAX_TIMEOUT_MS);
  checkNumber("timeoutMs", timeoutMs, 1, MAX_TIMEOUT_MS);
  checkOption(typeof replay === "boolean", "replay", "true or false", replay);
  const called = { machines: calledMachines(machines), services: CLIENT_SERVICES, reservedSlots };

  ignoreDroppedPromises();
  const { maxBodyBytes } = CORE_DEFAULTS;
  const checks = new MachineChecks(warn);
  const all = checkMachines([locks, kv, viewstampJobs, ...machines]).map((one) => checks.of(one));
  const machine = new Combination(checkMachines(withSystem(all)), {
    maxReplyBytes: maxBodyBytes,
    trace({ machine, where, error }) {
      const stack = printable(`${(error as Error | undefined)?.stack ?? String(error)}`, "\n\t");
      console.error(`viewstamp: machine "${machine}" failed in ${where}: ${stack}`);
    },
  });
  const real = systemEnvironment;
  const clock = new TestClock(real, date);
  const engine = new TestEngine(machine, clock, maxBodyBytes);
  // The test's clock stands still during `close`, and could not end a wait.
  const writes = new AcceptedWrites({ timers: real, silenceMs: numbersOf({}).closeMs, isCutOff: () => false, warn });
  const coreOn = (environment: TestClock): PromiseClient =>
    new PromiseClient({ ...called, environment }, timeoutMs, (observer) => engine.observedBy(observer), writes);
  // The lock cache yields to the event loop by the clock, which stands still here.
  const core = coreOn(clock);
  const app = appOn(core, {
    machines,
    lockOptions: { cache: false },
    jobOptions: { keyPrefix: `${real.randomId().slice(0, 8)}-`, replaysSteps: replay },
    node: undefined,
    defaultGraceMs: 0,
  });
  app.jobs.result = resultWithWarning(app.jobs, real, clock);
  const driver = new Driver({
    real,
    clock,
    engine,
    runningJobs: () => runningJobs(app.jobs),
    handlerWaitMs,
    timeoutMs,
  });

  // A mirror confirms its freshness every few seconds. On the moving clock, `advance` would have to stop that often.
  const stoppedClock = new TestClock({ ...real, setTimer: () => ({ cancel() {} }) }, date);
  const kvCore = coreOn(stoppedClock);
  kvCore.refusal = () => core.refusal?.();
  // The writes of both cores keep one order.
  kvCore.queue = writeQueueOf(core);
  const testApp: TestApp = {
    ...app,
    role: "node",
    kv: typedClient(kvCore, kv, async () => {}) as App["kv"],
    get now() {
      return clock.wallNow();
    },
    advance: async (ms) => {
      checkWhole("ms", ms, 0, MAX_DATE_MS - clock.wallNow());
      await driver.advance(ms);
    },
    drain: () => driver.settle("drain", Infinity),
    loseSession: () => {
      engine.loseSession();
      // This never rejects, because a test need not await it.
      return driver.settle("loseSession", 0).catch(() => {});
    },
  };
  return testApp as unknown as TestApp<Queues, Returns, Machines>;
}
