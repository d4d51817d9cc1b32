/**
 * Maintains *replicated time*, the cluster's clock. Log entries carry this time, and machines see it as `ctx.now`. It
 * is not a wall clock. A new primary starts from the last time that its predecessor announced, and adds its own
 * monotonic time. So the clock advances in an idle cluster too, and is never faster than real time.
 * @module
 */
import type { UptimeReading } from "../../protocol/uptime.ts";
import type { AwakeClock } from "../awake-clock.ts";
import { ServedTime } from "./served-time.ts";

export class ReplicatedTime {
  /** This host's clocks, relative to the monotonic clock. */
  hostUptime: UptimeReading | undefined;
  readonly served: ServedTime = new ServedTime();
  readonly #clock: AwakeClock;
  /** The latest time that an active primary has announced, in the newest view that has announced one. */
  #announced = { vid: 0, time: 0 };
  /** The monotonic time (`at`) and the replicated time at which this primary's view became active. */
  #activation: { readonly vid: number; readonly at: number; readonly time: number } | undefined;

  constructor(clock: AwakeClock) {
    this.#clock = clock;
  }

  /** Records the time that the primary of view `vid` announced. A later view overrides it, even with a lower time. */
  observe(vid: number, time: number): void {
    if (vid < this.#announced.vid) return;
    this.#announced = { vid, time: vid === this.#announced.vid ? Math.max(this.#announced.time, time) : time };
  }

  /**
   * Called when this primary's view becomes active. `lastVid` and `lastTime` describe the last log entry. A time
   * announced before view `lastVid` is ignored, because that view may have restarted the clock from a lower time.
   */
  begin(vid: number, now: number, lastVid: number, lastTime: number): void {
    const announced = this.#announced.vid >= lastVid ? this.#announced.time : 0;
    this.#activation = { vid, at: this.#clock.monotonic(now), time: Math.max(announced, lastTime) };
    this.served.begin(vid, this.#activation.time, lastVid, lastTime);
  }

  /** On an active primary: this host's clocks, relative to the replicated time. */
  get uptime(): UptimeReading | undefined {
    const host = this.hostUptime;
    if (host === undefined || this.#activation === undefined) return undefined;
    const aheadMs = this.#activation.at - this.#activation.time;
    return { ...host, uptimeMs: host.uptimeMs + aheadMs, wallMs: host.wallMs + aheadMs };
  }

  end(): void {
    this.#activation = undefined;
  }

  /**
   * Returns the current time on an active primary, and otherwise the last announced time. Pauses of this process are
   * included; otherwise TTLs would stretch under load.
   */
  at(now: number): number {
    if (this.#activation === undefined) return this.#announced.time;
    const { vid, at, time } = this.#activation;
    this.observe(vid, Math.floor(time + (this.#clock.monotonic(now) - at)));
    return this.#announced.time;
  }
}
