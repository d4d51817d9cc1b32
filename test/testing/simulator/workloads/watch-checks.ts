/**
 * Judges what one watcher is given, by rules 19 to 22. The watched transactions form a chain: each raises the head by
 * one, and its other writes follow from that number. A watcher therefore knows exactly what must come next.
 * @module
 */

import type { KvChangesBatch, KvSnapshotBatch, KvWatchBatch } from "../../../../src/services/kv/client/watch.ts";
import type { KvChange } from "../../../../src/services/kv/history.ts";
import type { Violated } from "../../../../src/testing/simulator/workload/contract.ts";

export const WATCHED_PREFIX = "simulator/watched/";
export const HEAD_KEY: string = `${WATCHED_PREFIX}head`;

interface Write {
  readonly key: string;
  readonly value: unknown;
}

/** The writes of transaction `number`, from 1. A value may be padded with spaces. */
export function writesOf(number: number): { readonly key: string; readonly value: string | undefined }[] {
  const value = `${number}`;
  return [
    { key: HEAD_KEY, value },
    { key: `${WATCHED_PREFIX}a${number % 3}`, value },
    { key: `${WATCHED_PREFIX}odd`, value: number % 2 === 1 ? value : undefined },
  ];
}

export class WatchChecks {
  /** The number of the last transaction that the watcher has. */
  head = 0;
  readonly #violated: Violated;
  readonly #seen: Set<number> = new Set();
  #version = 0;

  constructor(violated: Violated) {
    this.#violated = violated;
  }

  check(batch: KvWatchBatch): void {
    if (batch.type === "snapshot") this.#checkSnapshot(batch);
    else this.#checkChanges(batch);
  }

  #checkSnapshot({ version, entries }: KvSnapshotBatch): void {
    const head = headIn(entries);
    if (head < this.head) this.#violated(19, `a snapshot shows transaction ${head} after transaction ${this.head}`);
    const state = new Map<string, string | undefined>();
    for (let number = 1; number <= head; number++) for (const { key, value } of writesOf(number)) state.set(key, value);
    const keys = [...state.keys()].filter((key) => state.get(key) !== undefined).sort();
    const expected = shown(keys.map((key) => ({ key, value: state.get(key) })));
    if (shown(entries) !== expected) this.#violated(20, `a snapshot has ${shown(entries)} instead of ${expected}`);
    for (const entry of entries) this.#seen.add(entry.version);
    this.head = head;
    this.#version = version;
  }

  #checkChanges({ changes }: KvChangesBatch): void {
    const transactions = new Map<number, KvChange[]>();
    for (const change of changes)
      transactions.set(change.version, [...(transactions.get(change.version) ?? []), change]);
    const versions = [this.#version, ...transactions.keys()];
    const repeated = versions.slice(1).find((version) => this.#seen.has(version));
    if (repeated !== undefined) return this.#violated(21, `the changes of version ${repeated} come twice`);
    if (versions.some((version, index) => index > 0 && version <= versions[index - 1]!))
      return this.#violated(19, `changes come in the order of the versions ${versions.join(", ")}`);
    for (const [version, writes] of transactions) {
      const head = headIn(writes);
      if (shown(writes) !== shown(writesOf(head)))
        return this.#violated(
          writes.length > writesOf(head).length ? 21 : 22,
          `version ${version} comes as ${shown(writes)}`,
        );
      if (head !== this.head + 1) return this.#violated(20, `transaction ${head} follows transaction ${this.head}`);
      this.#seen.add(version);
      this.head = head;
      this.#version = version;
    }
  }
}

function headIn(writes: readonly Write[]): number {
  return Number(writes.find(({ key }) => key === HEAD_KEY)?.value ?? 0);
}

function shown(writes: readonly Write[]): string {
  return `{${writes.map(({ key, value }) => `${key.slice(WATCHED_PREFIX.length)}=${String(value).trim()}`).join(" ")}}`;
}
