// Released versions must execute as they did, so the law cannot hold for their faults. Each is recognised here by its
// symptom, and only up to the last version that has it. Never list a version that is not released.
import type { Loose } from "../services/jobs/support.ts";
import type { Generator } from "./generator.ts";
import { type Entry, JOBS, type Replica } from "./replica.ts";
import { startedAfterCancel, unwokenQueue } from "./stranded-jobs.ts";

export interface Fault {
  name: string;
  machine: string;
  lastVersion: number;
  /** Asked after each entry. `call` is the name of its command, or its kind. */
  shows(seen: { state: Loose; thrown: string; call: string; replica: Replica; entry: Entry }): boolean;
  /** Deletes what the fault leaves even after the migration, so that it is not reported as a leak. */
  clearRemains?(g: Generator, state: Loose): void;
}

export const RELEASED_FAULTS: Fault[] = [
  {
    name: "work writes a stale worker row",
    machine: JOBS,
    lastVersion: 3,
    shows: ({ state, call }) =>
      (call === "work" || call === "gateway") &&
      [...state.$timers].some(
        ([, row]) => row.state === "woken" && state.workers.get(`${row.session}\0${row.number}`) !== row,
      ),
    // A stale timer can bring back the row of an ended session, which the machine cannot tell from a live one.
    clearRemains: (g, { sessions }) => {
      for (const [session, { workers }] of [...sessions]) if (workers.size === 0) g.entry("close", { session });
    },
  },
  {
    name: "retention cannot keep a result of the greatest depth",
    machine: JOBS,
    lastVersion: 3,
    shows: ({ thrown }) => /^value\.result.*more than 32 levels/.test(thrown),
  },
  {
    name: "an entry that frees quota wakes no worker for the jobs that it held back",
    machine: JOBS,
    lastVersion: 7,
    shows: ({ state, replica, entry }) => state.shortage !== undefined && unwokenQueue(replica, entry) !== undefined,
  },
  {
    name: "a job starts before its ancestor's cancel has reached it",
    machine: JOBS,
    lastVersion: 7,
    shows: ({ replica, entry }) => startedAfterCancel(replica, entry) !== undefined,
  },
];

export function releasedFaultIn(replica: Replica, entry: Entry, call: string): Fault | undefined {
  const { router, thrown } = replica;
  return RELEASED_FAULTS.find(({ machine, lastVersion, shows }) => {
    const { version, state } = router.find(machine);
    return version <= lastVersion && shows({ state, call, thrown: thrown[0]?.message ?? "", replica, entry });
  });
}
