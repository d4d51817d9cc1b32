/**
 * The lock workload: lock requests, elections, `runOnce` and `singleFlight`, all on one lock client per process.
 * @module
 */

import type { ClientCore } from "../../../../../src/kernel/client/contract.ts";
import type { LockClient } from "../../../../../src/services/locks/client/client.ts";
import { type LoadFactory, NEVER_MS } from "../load.ts";
import { Elections } from "./elections.ts";
import { Locking } from "./locking.ts";
import { generateRequestMix } from "./request-generator.ts";

/** Enough for one holder and two waiters in each client. */
const MAX_LANES = 3;
const FINISH_MS_PER_ROUND = 400;

/** A session can have only one lock client, so other loads borrow this load's. */
export const lockClients: WeakMap<ClientCore, LockClient> = new WeakMap();

export const lockLoad: LoadFactory = ({ plan, random, now, violated, witness }) => {
  const { work, calls, lanes, drift } = plan;
  if (work === "calls" || work === "jobs") return undefined;
  const isMain = work === "locks";
  const lockPlan = {
    rounds: Math.round(calls * (isMain ? 0.4 : random.pick([0, 0.1, 0.25]))),
    names: random.integer(1, 3),
    holdMs: random.pick([0, 10, 100]),
    shared: isMain ? 0.3 : random.pick([0, 0.3]),
    steals: isMain || random.chance(0.2),
    cache: {
      share: random.pick([0, 0.5, 1, 1]),
      size: random.pick([1, 2, 100]),
      idleMs: random.pick([20, 200, NEVER_MS]),
    },
    mix: generateRequestMix(random),
  };
  const electionPlan = {
    rounds: Math.round(calls * random.pick([0, 0, 0.05, 0.1])),
    names: random.integer(1, 2),
    termMs: random.pick([0, 10, 100]),
    ttlMs: random.pick([100, 500, 2000]),
    runs: Math.round(calls * random.pick([0, 0.05, 0.2])),
    drift,
  };
  const locking = new Locking(lockPlan, now, violated, witness);
  const elections = new Elections(electionPlan, now, violated, witness);
  return {
    extraMs: FINISH_MS_PER_ROUND * (lockPlan.rounds + electionPlan.rounds),
    get left() {
      return locking.left + elections.left;
    },
    begin(client) {
      const { number, random, sleep } = client;
      const tester = locking.connect(client, random.fork("cache"));
      lockClients.set(client.core, tester.locks);
      const lane = (index: number): Promise<void> => locking.lane(tester, random.fork(`lane ${index}`));
      return [
        elections.lane(number, tester.locks, random.fork("elections"), sleep),
        ...Array.from({ length: Math.min(lanes, MAX_LANES) }, (_, index) => lane(index)),
      ];
    },
    died(client) {
      locking.died(client);
      elections.died(client);
    },
    believed: (name, inside) => [...locking.believed(name, inside), ...elections.believed(name, inside)],
  };
};
