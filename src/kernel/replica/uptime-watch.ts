/**
 * Reads the host's uptime, by which the cluster measures how long it was down, and reads it again whenever the wall
 * clock jumps. A jump may mean that the host was suspended, which stops the monotonic clock. With the old reading, the
 * suspension would count against the TTLs of keys that are written after it.
 * @module
 */
import type { Environment } from "../protocol/environment.ts";
import type { UptimeReading } from "../protocol/uptime.ts";

/** The time since the host booted, to within `errorMs`; `undefined` if it cannot be read. */
export type HostUptime = () => Omit<UptimeReading, "wallMs"> | undefined;

/** Above the step of the coarsest wall clock, which is 16 ms on Windows. */
const TOLERANCE_MS = 20;

export class UptimeWatch {
  readonly #environment: Environment;
  readonly #uptime: HostUptime;
  readonly #changed: (reading: UptimeReading | undefined) => void;
  #wallMs = Number.NEGATIVE_INFINITY;

  constructor(environment: Environment, uptime: HostUptime, changed: (reading: UptimeReading | undefined) => void) {
    this.#environment = environment;
    this.#uptime = uptime;
    this.#changed = changed;
  }

  /** Call before each tick and call. The uptime costs system calls, so it is read only when the wall clock jumps. */
  check(): void {
    // A pause between reading the two clocks looks like a jump, but only once.
    if (!this.#hasJumped() || !this.#hasJumped()) return;
    const environment = this.#environment;
    const before = environment.now();
    const wallMs = environment.wallNow() - before;
    const host = this.#uptime();
    const errorMs = environment.now() - before + TOLERANCE_MS;
    this.#wallMs = wallMs;
    this.#changed(host && { ...host, uptimeMs: host.uptimeMs - before, wallMs, errorMs: host.errorMs + errorMs });
  }

  #hasJumped(): boolean {
    return Math.abs(this.#environment.wallNow() - this.#environment.now() - this.#wallMs) > TOLERANCE_MS;
  }
}
