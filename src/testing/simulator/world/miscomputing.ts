/**
 * Makes a node compute other replies, as an edited handler or another engine would.
 *
 * Only entries whose served result the node already knows are affected: in a replay up to its record, and live where
 * the primary's hash has arrived first. An earlier difference may rightly go unnoticed for a heartbeat
 * (docs/internals/machines.md), and after that no single history would be left to check against.
 * @module
 */
import type { ReplicatedMachine } from "../../../kernel/protocol/machine.ts";
import { featureLevel } from "../../../kernel/protocol/machine-versions.ts";
import type { MakeCoreFactory } from "../../../kernel/replica/contract.ts";
import type { ObservedCore } from "../oracle/observed.ts";

/** `shouldChange` is called for each reply that may be changed. */
export function miscomputing(makeCoreFactory: MakeCoreFactory, shouldChange: () => boolean): MakeCoreFactory {
  return (machine) => {
    let core: ObservedCore | undefined;
    let recordedThrough = 0;
    const apply = machine.apply.bind(machine);
    const changed: ReplicatedMachine["apply"] = (command, session, context) => {
      const applied = apply(command, session, context);
      const { seqno } = context.viewstamp;
      const isChecked = seqno <= recordedThrough || seqno === core?.servedThrough;
      if (!isChecked || featureLevel(machine.versions) < 1 || !shouldChange()) return applied;
      return { ...applied, reply: Uint8Array.from([...applied.reply, 0]) };
    };
    const factory = makeCoreFactory(Object.assign(machine, { apply: changed }));
    return {
      restore: (at) => factory.restore(at),
      createCore: (start) => {
        const created = factory.createCore(start);
        core = created as unknown as ObservedCore;
        recordedThrough = core.servedThrough ?? 0;
        return created;
      },
    };
  };
}
