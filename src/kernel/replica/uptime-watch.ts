/**
 * Reads the host's uptime at the start, and whenever the wall clock jumps. The cluster uses the uptime to measure how
 * long it was down. A jump may mean that the host was suspended, which stops the monotonic clock. Without a new
 * reading, the time asleep would shorten even the TTLs that began afterwards.
 * @module
 */
import type { Environment } from "../protocol/environment.ts";
import type { UptimeReading } from "../protocol/uptime.ts";

/** The time since the host booted, to within `errorMs`; `undefined` if it cannot be read. */
export type HostUptime = () => Omit<UptimeReading, "wallMs"> | undefined;

/** A smaller difference is not a jump. It exceeds the coarsest wall clock's resolution, 16 ms on Windows. */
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

  /** Call before each tick and client message. Reading the uptime costs system calls, so only a jump triggers it. */
  check(): void {
    // Check twice, because a pause between the readings of the two clocks also looks like a jump.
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
