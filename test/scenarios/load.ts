// The lock tester as a load: it runs from before the story begins until after it has ended, all its parts at least
// once.
import {
  type LockTesterOptions,
  runLockTester,
  TESTER_PARTS,
  type TesterProgress,
} from "../../examples/lock-cluster/lock-tester.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import type { Visitors } from "../harness/visitors.ts";
import { HANG_MS, within } from "../harness/within.ts";

const grantsThatShowService = 10;

export interface Load {
  /** Returns after an unknown number of further locks have been granted. */
  randomMoment(): Promise<void>;
  /** Returns when the load has been served for a while from now on. */
  goesOn(): Promise<void>;
}

class Watcher implements Load {
  readonly partsBegun = new Set<number>();
  #grants = 0;
  readonly #waiting = new Set<() => void>();

  see(progress: TesterProgress): void {
    if (progress.event === "part") this.partsBegun.add(progress.part);
    if (progress.event === "held") this.#grants++;
    for (const look of [...this.#waiting]) look();
  }

  randomMoment(): Promise<void> {
    return this.#grantsMore(1 + Math.floor(Math.random() * 60));
  }

  goesOn(): Promise<void> {
    return within("the load is served", this.#grantsMore(grantsThatShowService));
  }

  /** Resolves when the last part has begun: aborted now, the tester ends with it. */
  wholePass(): Promise<void> {
    return this.#until(() => this.partsBegun.size === TESTER_PARTS.length);
  }

  #grantsMore(count: number): Promise<void> {
    const target = this.#grants + count;
    return this.#until(() => this.#grants >= target);
  }

  #until(holds: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const look = (): void => {
        if (!holds()) return;
        this.#waiting.delete(look);
        resolve();
      };
      this.#waiting.add(look);
      look();
    });
  }
}

/** Fails if the lock tester does. */
export async function underLoad(
  visitors: Pick<Visitors, "unmanagedLocks">,
  story: (load: Load) => Promise<void>,
  size: Pick<LockTesterOptions, "rounds" | "holdMs"> = { holdMs: 5 },
): Promise<void> {
  const watcher = new Watcher();
  const over = new AbortController();
  const tester = runLockTester({
    connect: () => visitors.unmanagedLocks(PATIENT_CLIENT),
    maxWaitMs: HANG_MS,
    ...size,
    until: over.signal,
    onProgress: (progress) => watcher.see(progress),
  });
  const failed = tester.then(({ failures }) => {
    if (!over.signal.aborted) throw new Error(`the lock tester failed: ${failures.join("; ")}`);
  });
  try {
    await Promise.race([failed, story(watcher).then(() => watcher.wholePass())]);
  } finally {
    over.abort();
    await tester;
  }
  const { ok, failures } = await tester;
  if (!ok) throw new Error(`the lock tester failed: ${failures.join("; ")}`);
}
