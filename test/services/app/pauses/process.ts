// The environment and the transport of a process that is paused at one reading of its clock.
import type { Timer } from "../../../../src/kernel/protocol/environment.ts";

export interface Pause {
  /** The pause comes just before this reading, counted from 1. */
  readonly reading: number;
  readonly ms: number;
  /** The monotonic clock and the timers stand still, as when the computer is suspended. */
  readonly isSuspension: boolean;
  /** Which overdue events run first afterwards. */
  readonly first: "timer" | "input";
}

/**
 * A test cannot stop in the middle of a function. So the paused process runs on to the end of its event, with its clock
 * already at the end of the pause. Its output and its next events then wait until the other processes have caught up.
 */
export class PausedProcess {
  readings = 0;
  onPause = () => {};
  #clock;
  #pause;
  #resumesAt = 0;
  #suspendedMs = 0;
  /** The events that wait for the end of the pause. */
  #backlog;

  constructor(clock, pause?: Pause) {
    this.#clock = clock;
    this.#pause = pause;
  }

  /** The true time, which does not count as a reading. */
  get time() {
    return Math.max(this.#clock.now(), this.#resumesAt);
  }

  /** Also in the event that the pause interrupts, which ends before `onPause` is called. */
  get hasPaused() {
    return this.#resumesAt > 0;
  }

  isPausedAt(time) {
    return time < this.#resumesAt && time > this.#resumesAt - this.#pause.ms;
  }

  now() {
    return this.wallNow() - this.#suspendedMs;
  }

  wallNow() {
    if (++this.readings === this.#pause?.reading) this.#beginPause();
    return this.time;
  }

  setTimer(ms, callback) {
    const dueAt = this.time - this.#suspendedMs + ms;
    let isCancelled = false;
    let timer: Timer;
    const arm = () => (timer = this.#clock.at(dueAt + this.#suspendedMs, () => this.#run("timer", fire)));
    const fire = () => isCancelled || (this.time < dueAt + this.#suspendedMs ? arm() : callback());
    arm();
    const cancel = () => {
      isCancelled = true;
      timer.cancel();
    };
    return { cancel };
  }

  afterIteration(callback) {
    this.setTimer(0, callback);
  }

  random() {
    return this.#clock.random();
  }

  randomId() {
    return this.#clock.randomId();
  }

  /** Wraps the transport of this process. */
  through(transport) {
    const dial = (url, handler) => {
      const connection = transport.dial(url, {
        opened: () => this.#run("input", () => handler.opened()),
        received: (frame) => this.#run("input", () => handler.received(frame)),
        closed: (how) => this.#run("input", () => handler.closed(how)),
      });
      const send = (frame, copy = frame.slice()) => this.#run("output", () => connection.send(copy));
      return { queuedBytes: 0, send, close: () => this.#run("output", () => connection.close()) };
    };
    return { dial };
  }

  #run(kind, event) {
    if (this.#backlog === undefined) event();
    else this.#backlog.push({ kind, event });
  }

  #beginPause() {
    const { ms, isSuspension, first } = this.#pause;
    this.#resumesAt = this.#clock.now() + ms;
    if (isSuspension) this.#suspendedMs = ms;
    const backlog = (this.#backlog = []);
    const resume = () => {
      const preferred = backlog.findIndex(({ kind }) => kind === "output" || kind === first);
      const [next] = backlog.splice(Math.max(0, preferred), 1);
      if (backlog.length === 0) this.#backlog = undefined;
      else this.#clock.soon(resume);
      next?.event();
    };
    this.#clock.at(this.#resumesAt, resume);
    this.#clock.soon(() => this.onPause());
  }
}
