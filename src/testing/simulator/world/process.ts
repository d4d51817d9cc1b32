/**
 * Simulated hosts with their clocks, and the processes that run on them. A dead process has no further effect on the
 * world, so a crash can fall between any two external actions.
 * @module
 */
import type { Environment, Timer } from "../../../kernel/protocol/environment.ts";
import type { Scheduled } from "./event-queue.ts";
import type { Random } from "./random.ts";
import type { World } from "./world.ts";

/** How a process ends. With `power`, the host is off until the next start, and unsynced data may be lost. */
export type Death = "kill" | "power";

export interface HostOptions {
  /** Local milliseconds per true millisecond; 1 by default. */
  readonly clockRate?: number;
  /** Whether its code uses promises, which must settle after each event. Clients do, and running nodes do not. */
  readonly promises?: boolean;
  /** The length of an event-loop iteration. Input that arrives within it forms one batch. 0 by default. */
  readonly iterationMs?: number;
}

/** The true date when a run begins. */
const TRUE_WALL_OFFSET = 1_750_000_000_000;

/** A computer with clocks, which runs one process at a time. */
export class Host {
  readonly name: string;
  readonly world: World;
  readonly promises: boolean;
  readonly iterationMs: number;
  /** Every difference between the wall clock and true time that this host has had. */
  readonly wallOffsets: number[] = [];
  readonly #random: Random;
  #clockRate: number;
  #localBase: number;
  #worldBase = 0;
  #wallOffset: number;
  #frozenSince: number | undefined;
  /** The process has not read the wall clock since it was set back, or since the host was suspended. */
  #setBack = false;
  #slept = false;
  #proc: SimProcess | undefined;
  #starts = 0;
  #powered = true;

  constructor(world: World, name: string, options: HostOptions = {}) {
    this.world = world;
    this.name = name;
    this.promises = options.promises ?? false;
    this.iterationMs = options.iterationMs ?? 0;
    this.#clockRate = options.clockRate ?? 1;
    this.#random = world.random.fork(`host ${name}`);
    this.#localBase = this.#random.integer(0, 1_000_000);
    this.#wallOffset = TRUE_WALL_OFFSET + this.#random.integer(-1000, 1000);
    this.wallOffsets.push(this.#wallOffset);
  }

  get proc(): SimProcess | undefined {
    return this.#proc;
  }

  /** A host with power refuses a dial if nothing listens. A host without power does not answer. */
  get powered(): boolean {
    return this.#powered;
  }

  /** The host's monotonic clock. */
  now(): number {
    return this.#localBase + ((this.#frozenSince ?? this.world.now) - this.#worldBase) * this.#clockRate;
  }

  wallNow(): number {
    this.#setBack = false;
    this.#slept = this.#frozenSince !== undefined;
    return this.world.now + this.#wallOffset;
  }

  /** The true time until the monotonic clock shows `local`. */
  untilLocal(local: number): number {
    return Math.max(0, (local - this.now()) / this.#clockRate);
  }

  /** The monotonic clock runs at another rate from now on. */
  setClockRate(rate: number): void {
    this.#localBase = this.now();
    this.#worldBase = this.world.now;
    // A suspended clock later resumes from its current value.
    if (this.#frozenSince !== undefined) this.#frozenSince = this.world.now;
    this.#clockRate = rate;
    this.world.trace.log(this.name, `has a clock that runs at ${rate}`);
  }

  /**
   * Steps the wall clock. A step back is skipped until the process has seen an earlier suspension, which it would
   * otherwise hide.
   */
  jumpWall(ms: number): void {
    if (ms < 0 && this.#slept) return;
    this.#wallOffset += ms;
    this.wallOffsets.push(this.#wallOffset);
    this.world.trace.log(this.name, `has its wall clock set by ${ms.toFixed()} ms`);
    if (ms < 0) this.#setBack = true;
  }

  /** The furthest that the wall clock has been ahead of the true date. */
  get maxWallLeadMs(): number {
    return Math.max(TRUE_WALL_OFFSET, ...this.wallOffsets) - TRUE_WALL_OFFSET;
  }

  /** Sets the wall clock to the true date. */
  synchronizeWall(): void {
    this.#wallOffset = TRUE_WALL_OFFSET;
    this.wallOffsets.push(TRUE_WALL_OFFSET);
  }

  start(main: (proc: SimProcess) => void): SimProcess {
    if (this.#proc !== undefined) throw new Error(`${this.name} is running`);
    this.#powered = true;
    this.#starts++;
    const proc = new SimProcess(this, this.#starts, this.#random.fork(`life ${this.#starts}`));
    this.#proc = proc;
    proc.enter(() => main(proc));
    this.world.touch();
    return proc;
  }

  /** Ends the process at once. */
  die(death: Death): void {
    const proc = this.#proc;
    if (death === "power") this.#powered = false;
    if (proc === undefined) return;
    this.#proc = undefined;
    this.#thaw();
    proc.end(death);
  }

  /**
   * Pauses the process, and returns false if none is running. With `suspended`, the monotonic clock stops too, unless
   * an unseen step back of the wall clock would make the suspension undetectable.
   */
  pause(suspended: boolean = false): boolean {
    if (this.#proc === undefined || this.#proc.paused) return false;
    this.#proc.pause();
    this.world.trace.log(this.name, suspended ? "sleeps, the whole machine" : "is paused");
    if (!suspended || this.#setBack) return true;
    this.#frozenSince = this.world.now;
    this.#slept = true;
    return true;
  }

  resume(): void {
    if (this.#proc === undefined || !this.#proc.paused) return;
    this.#thaw();
    this.world.trace.log(this.name, "goes on");
    this.#proc.resume();
  }

  #thaw(): void {
    if (this.#frozenSince === undefined) return;
    this.#localBase = this.now();
    this.#worldBase = this.world.now;
    this.#frozenSince = undefined;
  }
}

/** One process from its start to its end. */
export class SimProcess implements Environment {
  readonly host: Host;
  readonly number: number;
  readonly #random: Random;
  readonly #waiting: (() => void)[] = [];
  readonly #onEnd: ((death: Death) => void)[] = [];
  #alive = true;
  #paused = false;
  /** The time on the host's clock at which the code that called `block` is done. */
  #blockedUntil = 0;
  #unblocking: Scheduled | undefined;
  #timers = 0;
  /** The callbacks for the end of the current iteration; `undefined` if none is scheduled. */
  #iterationCallbacks: (() => void)[] | undefined;
  #deathIn: { calls: number; readonly death: Death; readonly died: () => void } | undefined;

  constructor(host: Host, number: number, random: Random) {
    this.host = host;
    this.number = number;
    this.#random = random;
  }

  get alive(): boolean {
    return this.#alive;
  }

  /** Whether the process is paused or blocked, or is still working off the events of a pause. */
  get paused(): boolean {
    return this.#paused || this.#unblocking !== undefined || this.#waiting.length > 0;
  }

  /** Timers set and not yet fired or cancelled. */
  get timers(): number {
    return this.#timers;
  }

  /** Runs code in this process: now, or on resuming if it is paused, or never if it is dead. */
  enter(code: () => void): void {
    if (!this.#alive) return;
    if (this.paused) this.#waiting.push(code);
    else this.#run(code);
  }

  /** Must precede every external action. Returns false if the process is dead, and the action must then be skipped. */
  act(): boolean {
    if (!this.#alive) return false;
    if (this.host.promises) this.host.world.touch();
    if (this.#deathIn === undefined) return true;
    if (this.#deathIn.calls-- > 0) return true;
    const { death, died } = this.#deathIn;
    this.host.world.trace.log(this.host.name, `dies (${death}) in the middle of a turn`);
    died();
    this.host.die(death);
    return false;
  }

  /** Lets `calls` more external actions happen, and kills the process at the next. */
  dieAfter(calls: number, death: Death, died: () => void): void {
    this.#deathIn = { calls, death, died };
  }

  /** Cancels `dieAfter`. */
  cancelCrash(): void {
    this.#deathIn = undefined;
  }

  onEnd(end: (death: Death) => void): void {
    this.#onEnd.push(end);
  }

  end(death: Death): void {
    this.#alive = false;
    this.#waiting.length = 0;
    for (const end of this.#onEnd) end(death);
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    this.#runWaiting();
  }

  /** The calling code takes `ms`. It returns at once and sees the later time, and further events wait until then. */
  block(ms: number): void {
    if (ms === 0) return;
    this.#blockedUntil = this.now() + ms;
    this.#unblocking?.cancel();
    this.#unblocking = this.host.world.after(this.host.untilLocal(this.#blockedUntil), () => {
      this.#unblocking = undefined;
      this.#runWaiting();
    });
  }

  #runWaiting(): void {
    if (this.host.promises) return this.#catchUp();
    const waiting = this.#waiting.splice(0);
    for (let i = 0; i < waiting.length; i++) {
      if (!this.#alive) return;
      // Paused again while catching up. The remaining events stay ahead of newer ones.
      if (this.#paused) {
        this.#waiting.unshift(...waiting.slice(i));
        return;
      }
      this.enter(waiting[i] as () => void);
    }
  }

  now(): number {
    return Math.max(this.host.now(), this.#blockedUntil);
  }

  wallNow(): number {
    return this.host.wallNow() + (this.now() - this.host.now());
  }

  setTimer(ms: number, callback: () => void): Timer {
    return this.act() ? new ProcessTimer(this, ms, callback) : NO_TIMER;
  }

  countTimer(by: number): void {
    this.#timers += by;
  }

  afterIteration(callback: () => void): void {
    if (!this.#alive) return;
    if (this.#iterationCallbacks !== undefined) return void this.#iterationCallbacks.push(callback);
    this.#iterationCallbacks = [callback];
    this.host.world.after(this.host.iterationMs, this.#enterEndOfIteration);
  }

  random(): number {
    return this.#random.fraction();
  }

  randomId(): string {
    return this.#random.hexId();
  }

  #run(code: () => void): void {
    if (this.host.promises) this.host.world.touch();
    code();
  }

  /**
   * Runs the held events one by one, letting promises settle after each. So a process may act before its overdue timers
   * fire.
   */
  #catchUp(): void {
    if (this.#waiting.length === 0) return;
    this.host.world.after(0, () => {
      const [next] = this.#waiting;
      if (!this.#alive || next === undefined) return;
      this.#run(next);
      this.#waiting.shift();
      this.#catchUp();
    });
  }

  readonly #enterEndOfIteration = (): void => this.enter(this.#endIteration);

  readonly #endIteration = (): void => {
    const callbacks = this.#iterationCallbacks ?? [];
    this.#iterationCallbacks = undefined;
    for (const callback of callbacks) {
      if (this.#unblocking !== undefined) this.enter(callback);
      else if (this.#alive) callback();
    }
  };
}

/** No runtime fires a timer sooner. Without a minimum, a timer for a rounding error would be rescheduled forever. */
const MIN_TIMER_MS = 0.5;

const NO_TIMER: Timer = { cancel() {} };

class ProcessTimer implements Timer {
  readonly #proc: SimProcess;
  readonly #due: number;
  #callback: (() => void) | undefined;
  #scheduled: Scheduled | undefined;

  constructor(proc: SimProcess, ms: number, callback: () => void) {
    this.#proc = proc;
    this.#due = proc.now() + Math.max(MIN_TIMER_MS, ms);
    this.#callback = callback;
    proc.countTimer(1);
    this.#plan();
  }

  cancel(): void {
    if (this.#callback === undefined) return;
    this.#callback = undefined;
    this.#proc.countTimer(-1);
    this.#scheduled?.cancel();
  }

  #plan(): void {
    const { host } = this.#proc;
    this.#scheduled = host.world.after(host.untilLocal(this.#due), () => this.#proc.enter(() => this.#fire()));
  }

  #fire(): void {
    const callback = this.#callback;
    if (callback === undefined) return;
    // The clock stopped while the host was suspended, so the timer is not due yet.
    if (this.#proc.now() < this.#due - 1e-6) return this.#plan();
    this.#callback = undefined;
    this.#proc.countTimer(-1);
    callback();
  }
}
