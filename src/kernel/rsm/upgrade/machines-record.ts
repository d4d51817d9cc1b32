/**
 * Stores two facts about machine upgrades on disk:
 * - The versions that this node has promised to support. A build without them refuses to start on the data.
 * - The outcome of each upgrade. A replay must repeat that outcome.
 * @module
 */
import type { Config } from "../../config/config.ts";
import type { MachineVersion } from "../../protocol/machine.ts";
import { newestOfBoth, sameVersions } from "../../protocol/machine-versions.ts";
import type { DurableMachines } from "../../protocol/storage.ts";
import type { Output } from "../output.ts";

export type Outcomes = NonNullable<DurableMachines["outcomes"]>;

export class MachinesRecord {
  readonly #config: Config;
  readonly #output: Output;
  #promised: readonly MachineVersion[];
  #outcomes: Outcomes;
  /** The write that made the promise durable. */
  #promiseWrite = 0;

  constructor(durable: DurableMachines | undefined, config: Config, output: Output) {
    this.#config = config;
    this.#output = output;
    this.#promised = durable?.promised ?? [];
    this.#outcomes = durable?.outcomes ?? [];
  }

  get promised(): readonly MachineVersion[] {
    return this.#promised;
  }

  get outcomes(): Outcomes {
    return this.#outcomes;
  }

  /** The seqno of the last upgrade through `end` that this node has ever executed, or 0. */
  lastExecuted(end: number): number {
    return this.#outcomes.findLast(({ seqno }) => seqno <= end)?.seqno ?? 0;
  }

  hasFailedAfter(seqno: number): boolean {
    return this.#outcomes.some((one) => !one.isMigrated && one.seqno > seqno);
  }

  /**
   * Promises that only builds which support these versions will start on this data. A promise never shrinks. Returns
   * the write that makes it durable.
   */
  promise(versions: readonly MachineVersion[]): number {
    const promised = newestOfBoth(this.#promised, versions);
    if (sameVersions(promised, this.#promised)) return this.#promiseWrite;
    this.#promised = promised;
    this.#promiseWrite = this.#persist();
    return this.#promiseWrite;
  }

  /**
   * Records an upgrade's outcome, and returns false if it was already recorded. Outcomes are never dropped: there are
   * few, and a forced recovery may have to replay the log without the snapshot that covers them.
   */
  note(seqno: number, isMigrated: boolean): boolean {
    if (this.#outcomes.some((one) => one.seqno === seqno)) return false;
    this.#outcomes = [...this.#outcomes, { seqno, isMigrated }];
    this.#persist();
    return true;
  }

  #persist(): number {
    const outcomes = this.#outcomes;
    return this.#output.persist({
      kind: "machines",
      origin: this.#config.origin ?? [],
      promised: this.#promised,
      ...(outcomes.length > 0 && { outcomes }),
    });
  }
}
