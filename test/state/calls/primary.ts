// The entries that a primary appends by itself: ticks, shortages, the ends of sessions, and upgrades.

import { FEATURE_LEVELS } from "../../../src/kernel/protocol/machine-versions.ts";
import { JOB_LEVELS } from "../../../src/services/jobs/machine/levels.ts";
import { KV_LEVELS } from "../../../src/services/kv/levels.ts";
import type { Actions, Generator } from "../generator.ts";
import { JOBS, SYSTEM } from "../replica.ts";

export const DAY_MS = 86_400_000;

export function setVersions(g: Generator, kind: "begin" | "upgrade", versions: Record<string, number>): void {
  g.versions = versions;
  g.entry(kind, { versions: Object.entries(versions).map(([name, version]) => ({ name, version })) });
}

export function endSession(g: Generator, kind: "expire" | "close"): void {
  g.entry(kind);
  g.session = g.sessions[g.sessions.indexOf(g.session)] = `1.${g.seqno + 3}`;
}

/** Moves the clock, and runs ticks until none is due. */
export function advance(g: Generator, ms: number): void {
  g.now += ms;
  for (let count = 0; g.deadline <= g.now; count++) {
    if (count === 1000) throw new Error("the ticks never end");
    g.entry("tick");
  }
}

export function primaryActions(g: Generator): Actions {
  const { pick, chance } = g;
  const tick = () => {
    g.now += chance(0.06) ? pick(31_000, 61_000, 8 * DAY_MS) : pick(0, 30, 100, 400, 1100);
    // Commands may come between a deadline and its tick.
    if (chance(0.85)) g.entry("tick");
  };
  const stepDate = () => {
    if (g.calendarOffset !== undefined) g.calendarOffset += pick(-40, -5000, 700);
    g.entry("tick");
  };
  const setShortage = () => {
    const shortage = {
      freeBytes: pick(0, 300, 1200, 2500, 5000, 1e6),
      reserveBytes: pick(200, 4000, 1e5),
      maxBegunBytes: pick(500, 5000, 1e6),
    };
    if (g.versions[SYSTEM] >= JOB_LEVELS.shortages) g.entry("tick", { room: { shortage: pick(shortage, null) } });
  };
  const limitRunning = () => {
    if (g.versions[JOBS] >= 7) g.entry("tick", { room: { maxRunningBytes: pick(1000, 3000, 20_000, 1e6, 1e6) } });
  };
  const countDowntime = () => {
    if (g.versions[SYSTEM] < FEATURE_LEVELS.downtime) return;
    const room = {
      downtimeMs: pick(0, 70, 900, DAY_MS),
      unprovedMs: pick(0, 0, 400, DAY_MS),
      uptime: pick(undefined, { clockId: "host", uptimeMs: 1.5, wallMs: 2.5, errorMs: 10 }),
    };
    // It follows from the date in the tick, which no log of an older feature level has.
    if (g.versions[SYSTEM] < KV_LEVELS.outagesByDate) room.unprovedMs = 0;
    g.entry("tick", { room });
  };
  const pause = () => {
    if (g.versions[SYSTEM] < FEATURE_LEVELS.pauseTicks) return;
    const pausedMs = pick(500, 3000);
    g.now += pausedMs;
    g.entry("tick", { room: { pausedMs } });
  };
  return {
    pause: [1, pause],
    countDowntime: [1, countDowntime],
    tick: [10, tick],
    stepDate: [1, stepDate],
    endSession: [2, () => endSession(g, pick("expire", "expire", "close"))],
    setShortage: [2, setShortage],
    limitRunning: [1, limitRunning],
    drop: [1, () => g.entry("tick", { room: { keepBytes: pick(0, 1000, 20_000) } })],
    snapshot: [1, () => g.entry(chance(0.2) ? "restart" : "snapshot")],
  };
}
