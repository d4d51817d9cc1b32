/**
 * Indexes the log's `upgrade` entries, which switch the cluster to new versions of its state machines. With this index,
 * a node can tell which versions apply at any log index without scanning the log.
 * @module
 */

import { decodeUpgrade, type UpgradeBody } from "../../protocol/codec/upgrade-body.ts";
import type { Entry } from "../../protocol/entry.ts";
import type { MachineVersion } from "../../protocol/machine.ts";
import { sameVersions } from "../../protocol/machine-versions.ts";

interface UpgradeEntry extends UpgradeBody {
  readonly seqno: number;
}

export class UpgradeEntries {
  /** Ordered by seqno. There are few. */
  #all: readonly UpgradeEntry[] = [];

  constructor(entries: readonly Entry[]) {
    this.append(entries);
  }

  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      if (entry.kind === "upgrade") this.#all = [...this.#all, { seqno: entry.seqno, ...decodeUpgrade(entry.body) }];
    }
  }

  truncate(through: number): void {
    this.#all = this.#all.filter(({ seqno }) => seqno <= through);
  }

  startAfter(base: number): void {
    this.#all = this.#all.filter(({ seqno }) => seqno > base);
  }

  at(seqno: number): UpgradeBody | undefined {
    for (const one of this.#all) if (one.seqno === seqno) return one;
    return undefined;
  }

  /** The seqno of the first upgrade after `seqno`. */
  firstAfter(seqno: number): number | undefined {
    return this.#all.find((one) => one.seqno > seqno)?.seqno;
  }

  /**
   * Whether an upgrade after `seqno` was executed and failed. The entry does not record that, so it is inferred from
   * the versions that ran next. `running` gives the versions in effect after entry `applied`.
   */
  hasFailedAfter(seqno: number, applied: number, running: readonly MachineVersion[]): boolean {
    return this.#all.some(
      (one, at) =>
        one.seqno > seqno && one.seqno <= applied && !sameVersions(one.to, this.#all[at + 1]?.from ?? running),
    );
  }

  /** Returns the versions in effect after entry `seqno`, given that `running` are in effect after entry `applied`. */
  versionsAfter(seqno: number, applied: number, running: readonly MachineVersion[]): readonly MachineVersion[] {
    if (seqno < applied) {
      const next = this.#all.find((one) => one.seqno > seqno && one.seqno <= applied);
      return next?.from ?? running;
    }
    const before = this.#all.filter((one) => one.seqno > applied && one.seqno <= seqno);
    return before.at(-1)?.to ?? running;
  }
}
