/**
 * What a node's data says of the versions of machines, beside its log: what it has promised to run, and what came of upgrades.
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

  get outcomes(): Outcomes {
    return this.#outcomes;
  }

  /** The place of the last upgrade through `end` that was executed here, in whatever life; 0 if there is none. */
  lastExecuted(end: number): number {
    return this.#outcomes.findLast(({ seqno }) => seqno <= end)?.seqno ?? 0;
  }

  hasFailedAfter(seqno: number): boolean {
    return this.#outcomes.some((one) => !one.isMigrated && one.seqno > seqno);
  }

  /**
   * Promises that no program which cannot run these versions ever starts on this data; gives the write that makes the
   * promise durable. It never promises less than before.
   */
  promise(versions: readonly MachineVersion[]): number {
    const promised = newestOfBoth(this.#promised, versions);
    if (sameVersions(promised, this.#promised)) return this.#promiseWrite;
    this.#promised = promised;
    this.#promiseWrite = this.#persist();
    return this.#promiseWrite;
  }

  /**
   * The upgrade at this place is executed; whether for the first time. None is forgotten: there are few, and a recovery by force
   * may have to do without the snapshot that covers it.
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
