/**
 * Defines `Environment`, through which a node or a client gets clocks, timers and randomness. The real one is in
 * `time/environment.ts`. The simulator passes its own, so that a seed repeats a test exactly.
 * @module
 */

/** A timer that has been started. */
export interface Timer {
  /** Prevents the callback, if it has not run yet. */
  cancel(): void;
}

/** Clocks, timers and randomness. */
export interface Environment {
  /** Monotonic time in milliseconds from an arbitrary origin. May have a fraction. */
  now(): number;
  /** Wall-clock time in milliseconds since 1970. */
  wallNow(): number;
  /** Calls back once after `ms` milliseconds. A `background` timer does not keep the process alive. */
  setTimer(ms: number, callback: () => void, background?: boolean): Timer;
  /** Calls back at the end of this event-loop iteration, after the I/O that is ready has been handled. */
  afterIteration(callback: () => void): void;
  /** True if a socket's close event would never arrive, as under some fake timers. */
  hidesClosedSockets?(): boolean;
  /** A random number in [0, 1). */
  random(): number;
  /** A random id of 16 lower-case hex digits. The real environment makes it unguessable. */
  randomId(): string;
}
