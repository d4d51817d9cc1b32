/**
 * What a node's data says of the versions of machines, beside its log: what it has promised to run, and which upgrades have failed.
 * @module
 */
import type { Config } from "../config/config.ts";
import type { MachineVersion } from "../protocol/machine.ts";
import { sameVersions } from "../protocol/machine-versions.ts";
import type { DurableMachines } from "../protocol/storage.ts";
import type { Output } from "./output.ts";

export class MachinesRecord {
  readonly #config: Config;
  readonly #output: Output;
  #promised: readonly MachineVersion[];
  #notMigrated: readonly number[];
  /** The write that made the promise durable. */
  #promiseWrite = 0;

  constructor(durable: DurableMachines | undefined, config: Config, output: Output) {
    this.#config = config;
    this.#output = output;
    this.#promised = durable?.promised ?? [];
    this.#notMigrated = durable?.notMigrated ?? [];
  }

  /** The places of upgrades that have failed here. */
  get notMigrated(): readonly number[] {
    return this.#notMigrated;
  }

  /**
   * Promises that no program which cannot run these versions ever starts on this data; gives the write that makes the
   * promise durable. It never promises less than before.
   */
  promise(versions: readonly MachineVersion[]): number {
    const promised = versions.map(({ name, version }) => {
      const before = this.#promised.find((one) => one.name === name)?.version ?? 0;
      return { name, version: Math.max(version, before) };
    });
    if (sameVersions(promised, this.#promised)) return this.#promiseWrite;
    this.#promised = promised;
    this.#promiseWrite = this.#persist();
    return this.#promiseWrite;
  }

  /** The upgrade at this place has failed; those through `savedThrough` are in a snapshot, and never executed again. */
  failed(seqno: number, savedThrough: number): void {
    this.#notMigrated = [...this.#notMigrated.filter((one) => one > savedThrough), seqno];
    this.#persist();
  }

  #persist(): number {
    const notMigrated = this.#notMigrated;
    return this.#output.persist({
      kind: "machines",
      origin: this.#config.origin ?? [],
      promised: this.#promised,
      ...(notMigrated.length > 0 && { notMigrated }),
    });
  }
}
