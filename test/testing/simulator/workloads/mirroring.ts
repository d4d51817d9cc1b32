/**
 * Mirrors. Each client writes its own key now and then, and checks its mirror against the writes that any client has
 * seen acknowledged.
 * @module
 */

import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { mirror } from "../../../../src/services/kv/client/mirror.ts";
import type { KvMirror } from "../../../../src/services/kv/machine.ts";
import type { ClientProcess, Violated } from "../../../../src/testing/simulator/workload/contract.ts";
import type { LoadFactory } from "./load.ts";

const RULE = 31;
const PREFIX = "mirrored/";
const ROUNDS = 40;
const CALL_OPTIONS = { timeoutMs: 2000 };

export const mirrorLoad: LoadFactory = ({ plan, random, violated }) => {
  if (plan.work === "locks" || !random.chance(0.3)) return undefined;
  const writes = new AcknowledgedWrites(violated);
  return { begin: (client) => [writes.lane(client).catch(ignoreRefusal)] };
};

class AcknowledgedWrites {
  readonly #violated: Violated;
  /**
   * The highest acknowledged version. Nothing is deleted, so a copy that includes it has a version at least as high.
   */
  #latest = 0;

  constructor(violated: Violated) {
    this.#violated = violated;
  }

  async lane({ number, core, random, sleep }: ClientProcess): Promise<void> {
    /** What had been acknowledged at earlier times of this client's clock. */
    const samples: { readonly at: number; readonly latest: number }[] = [];
    await sleep(random.integer(0, 500));
    const copy = await mirror(core, { prefix: PREFIX, maxStaleMs: random.pick([100, 1000]) }, CALL_OPTIONS);
    for (let round = 0; round < ROUNDS; round++) {
      const now = core.environment.now();
      samples.push({ at: now, latest: this.#latest });
      const confirmedAt = now - copy.ageMs;
      this.#check(copy, samples.findLast(({ at }) => at < confirmedAt - 0.001)?.latest ?? 0, `${copy.ageMs} ms old`);
      if (random.chance(0.3)) {
        const put = core.execute("kv", "put", { key: `${PREFIX}${number}`, value: "" }, CALL_OPTIONS);
        put.then((reply) => this.#acknowledged(reply), ignoreRefusal);
      }
      if (random.chance(0.1)) {
        const latest = this.#latest;
        copy.sync(CALL_OPTIONS).then(() => this.#check(copy, latest, "synced"), ignoreRefusal);
      }
      await sleep(random.pick([1, 5, 30, 200]));
    }
    await copy.close();
  }

  #acknowledged(reply: unknown): void {
    this.#latest = Math.max(this.#latest, (reply as { readonly version: number }).version);
  }

  #check(copy: KvMirror, required: number, claim: string): void {
    try {
      const reached = Math.max(0, ...copy.entries().map(({ version }) => version));
      if (reached < required)
        this.#violated(RULE, `a mirror that is ${claim} is at version ${reached}, not ${required}`);
    } catch (error) {
      ignoreRefusal(error);
    }
  }
}

function ignoreRefusal(error: unknown): void {
  if (!(error instanceof ViewstampError)) throw error;
}
