// Released machine versions run beside today's nodes, so both must compute the same bytes, faults included.
import * as assert from "uvu/assert";
import * as api from "../../mod.ts";
import { builtInMachines } from "../../src/hosting/host/machines.ts";
import { replicated } from "../../src/kernel/machine/replicated.ts";
import { NEWEST_FEATURE_LEVEL } from "../../src/kernel/protocol/machine-versions.ts";
import { ReplicatedState } from "../../src/kernel/rsm/state/state.ts";
import { withSystem } from "../../src/services/assembly/machines.ts";
import { describe, Replica } from "../state/replica.ts";
import { comparable, digestOf, runsIn } from "./recorded-log.ts";

export const current = { ...api, builtInMachines, withSystem, replicated, ReplicatedState, NEWEST_FEATURE_LEVEL };

export function replayBuiltIns(machines: object, log: Uint8Array[], few?: number): void {
  for (const [index, run] of runsIn(log, few)) {
    const replica = new Replica(machines);
    for (const entry of run) {
      const outcome = replica.execute(entry);
      // The logs up to 0.14.0 that have the real limits also pin the wording of refused queries.
      if (digestOf(outcome) === entry.digest || digestOf(comparable(entry, outcome)) === entry.digest) continue;
      if (!replica.isObsoleteQuery(entry))
        assert.unreachable(`run ${index}, ${describe(entry)}\nreleased-machines.full.ts shows values`);
    }
  }
}
