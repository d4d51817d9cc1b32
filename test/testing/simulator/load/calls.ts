/**
 * The clients of a run under load, and one call of each kind.
 * @module
 */

import type { ClientCore } from "../../../../src/kernel/client/contract.ts";
import { startCore } from "../../../../src/kernel/client/core.ts";
import { DEFAULT_GRACE_MS } from "../../../../src/kernel/client/last-writes.ts";
import { hasCode } from "../../../../src/kernel/protocol/errors.ts";
import type { WorkKind } from "../../../../src/kernel/rsm/handler-turns.ts";
import { type App, appOn, calledMachines, type OwnNode, reservedSlots } from "../../../../src/services/app/app.ts";
import { CLIENT_SERVICES } from "../../../../src/services/app/services.ts";
import { PermanentError } from "../../../../src/services/jobs/client/failures.ts";
import type { DurableJob } from "../../../../src/services/jobs/client/work-types.ts";
import type { Violated } from "../../../../src/testing/simulator/workload/contract.ts";
import type { ClusterParts } from "../../../../src/testing/simulator/world/cluster.ts";
import { withPlainStack } from "../workloads/jobs.ts";
import { NEVER_MS } from "../workloads/load.ts";

export const connectWith =
  (sessionTtlMs: number): ClusterParts["connect"] =>
  (transport, environment, cluster) => {
    const machines = [...calledMachines([]), { name: "shop", version: 1 }];
    return startCore({
      services: CLIENT_SERVICES,
      cluster,
      transport,
      environment,
      machines,
      reservedSlots,
      sessionTtlMs,
      timeoutMs: NEVER_MS,
    });
  };

export function appOf(core: ClientCore, node?: OwnNode): App {
  return appOn(core, { machines: [], lockOptions: { cache: false }, node, defaultGraceMs: DEFAULT_GRACE_MS });
}

export const SHOP_CALLS: Record<WorkKind, (core: ClientCore, input: object) => Promise<unknown>> = {
  commands: (core, input) => core.execute("shop", "add", input),
  reads: (core, input) => core.ask("shop", "count", input),
  localReads: (core, input) => core.ask("shop", "count", input, { consistency: "local" }),
  subscriptions: (core, input) => core.pull("shop", "count", input, {}),
};

/** Jobs that fail after two steps, which must then be undone. The record outlives the clients' processes. */
export class Sagas {
  readonly #undone = new Map<string, Set<string>>();
  readonly #violated: Violated;

  constructor(violated: Violated) {
    this.#violated = violated;
  }

  work({ jobs }: App, queue: string): { close(): Promise<void> } {
    const handle = async (job: DurableJob) => {
      const undo = (step: string) => void this.#undone.set(job.id, (this.#undone.get(job.id) ?? new Set()).add(step));
      for (const step of ["charge", "reserve"]) await job.step(step, () => step, { undo });
      throw new PermanentError("planned");
    };
    return jobs.work(queue, (job) => handle(job).catch(withPlainStack), { onError() {} });
  }

  /** Safe to repeat with the same id. */
  async run({ jobs }: App, queue: string, id: string): Promise<void> {
    await jobs.add(queue, null, { id, attempts: 1000, backoffMs: 0 });
    await jobs.result(queue, id).catch((error) => (hasCode(error, "JobFailed") ? undefined : Promise.reject(error)));
    const undone = [...(this.#undone.get(id) ?? [])].join();
    if (undone !== "reserve,charge") this.#violated(38, `job ${id} has ended, and undone [${undone}]`);
  }
}
