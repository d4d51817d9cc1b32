/**
 * Calls of the kv machine. Each key is a register with versions. A version always has the same value, and a key's
 * versions never decrease.
 * @module
 */

import type { ClientCore } from "../../../../src/kernel/client/contract.ts";
import type { KvCompared, KvEntry, KvPage, KvVersioned } from "../../../../src/services/kv/machine.ts";
import type { Violated } from "../../../../src/testing/simulator/workload/contract.ts";
import type { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { HistoryRecorder } from "../checkers/history.ts";
import { KvVersion2Calls } from "./kv-version-2.ts";

interface Known {
  /** By version. */
  readonly values: Map<number, string>;
  /** The version that any client saw last; 0 for none. */
  seen: number;
  /** The newest acknowledged version. A later read must see at least this one, and a later write must exceed it. */
  acknowledged: number;
}

const PREFIX = "kv";
export const MIN_KV_KEYS = 6;
const MAX_PAGE_KEYS = 3;

export class KvCalls {
  readonly #keys: readonly string[];
  readonly #history: HistoryRecorder;
  readonly #violated: Violated;
  readonly #known: Map<string, Known> = new Map();
  readonly #version2: KvVersion2Calls;
  #values = 0;

  constructor(keys: readonly string[], history: HistoryRecorder, violated: Violated) {
    this.#keys = keys;
    this.#history = history;
    this.#violated = violated;
    this.#version2 = new KvVersion2Calls(Math.ceil(keys.length / 2), history, violated);
  }

  /** Zero-padded, because pages are sorted as strings. */
  static keys(count: number = MIN_KV_KEYS): string[] {
    const digits = `${count}`.length;
    return Array.from({ length: count }, (_, index) => `${PREFIX}${`${index + 1}`.padStart(digits, "0")}`);
  }

  async call(client: number, core: ClientCore, random: Random, timeoutMs: number): Promise<void> {
    if (random.chance(0.5)) return this.#version2.call(client, core, random, timeoutMs);
    const key = random.pick(this.#keys);
    const options = { timeoutMs };
    switch (random.integer(0, 5)) {
      case 0:
        return this.#get(client, core, key, options);
      case 1:
        return this.#list(client, core, random.integer(1, MAX_PAGE_KEYS), options);
      case 2:
        return this.#delete(client, core, key, options);
      case 3:
        return this.#put(client, core, key, options);
      default:
        return this.#compareAndSet(client, core, key, random, options);
    }
  }

  async #get(client: number, core: ClientCore, key: string, options: { timeoutMs: number }): Promise<void> {
    const { acknowledged } = this.#of(key);
    const op = this.#history.begin(client, key, { type: "get", value: null });
    try {
      const found = (await core.ask("kv", "get", key, options)) as KvVersioned | undefined;
      this.#history.close(op, { type: "get", value: this.#sees(key, found, acknowledged) });
    } catch (error) {
      this.#history.failed(op, error);
    }
  }

  /** Lists all pages. Each page counts as a read of the keys that it covers. */
  async #list(client: number, core: ClientCore, limit: number, options: { timeoutMs: number }): Promise<void> {
    for (let after: string | undefined = PREFIX; after !== undefined;) {
      const from: string = after;
      const ops = this.#keys
        .filter((key) => key > from)
        .map((key) => ({
          key,
          op: this.#history.begin(client, key, { type: "get", value: null }),
          acknowledged: this.#of(key).acknowledged,
        }));
      try {
        const page = (await core.ask("kv", "list", { prefix: PREFIX, after: from, limit }, options)) as KvPage;
        this.#checkPage(page, from, limit);
        const found = new Map(page.entries.map((entry): [string, KvEntry] => [entry.key, entry]));
        for (const { key, op, acknowledged } of ops) {
          const isOnIt = page.next === undefined || key <= page.next;
          if (isOnIt) this.#history.close(op, { type: "get", value: this.#sees(key, found.get(key), acknowledged) });
          else this.#history.drop(op);
        }
        after = page.next;
      } catch (error) {
        for (const { op } of ops) this.#history.failed(op, error);
        return;
      }
    }
  }

  async #put(client: number, core: ClientCore, key: string, options: { timeoutMs: number }): Promise<void> {
    const value = this.#newValue();
    const { acknowledged } = this.#of(key);
    const op = this.#history.begin(client, key, { type: "put", value });
    try {
      const { version } = (await core.execute("kv", "put", { key, value }, options)) as { version: number };
      this.#wrote(key, value, version, acknowledged);
      this.#history.close(op, { type: "put", value });
    } catch (error) {
      this.#history.failed(op, error);
    }
  }

  async #delete(client: number, core: ClientCore, key: string, options: { timeoutMs: number }): Promise<void> {
    const op = this.#history.begin(client, key, { type: "put", value: null });
    try {
      const wasThere = (await core.execute("kv", "delete", key, options)) === true;
      this.#history.close(op, { type: "put", value: null, ...(wasThere ? { hadValue: true } : { found: null }) });
    } catch (error) {
      this.#history.failed(op, error);
    }
  }

  async #compareAndSet(
    client: number,
    core: ClientCore,
    key: string,
    random: Random,
    options: { timeoutMs: number },
  ): Promise<void> {
    const { seen: version, values, acknowledged } = this.#of(key);
    const from = values.get(version) ?? null;
    const to = random.chance(0.2) ? null : this.#newValue();
    const op = this.#history.begin(client, key, { type: "cas", from, to, done: true });
    try {
      const input = { key, version, ...(to !== null && { value: to }) };
      const { done, version: now } = (await core.execute("kv", "compareAndSet", input, options)) as KvCompared;
      if (done && to !== null) this.#wrote(key, to, now, acknowledged);
      if (!done && now === version) this.#violated(8, `${key} has version ${now}, and is said not to have it`);
      if (!done) this.#checkVersion(key, now, acknowledged);
      this.#history.close(op, { type: "cas", from, to, done });
    } catch (error) {
      this.#history.failed(op, error);
    }
  }

  /** Records a read, and returns its value as a register's. */
  #sees(key: string, found: KvVersioned | undefined, before: number): string | null {
    const known = this.#of(key);
    known.seen = found?.version ?? 0;
    if (found === undefined) return null;
    const value = String(found.value);
    this.#checkVersion(key, found.version, before);
    this.#learn(key, found.version, value);
    return value;
  }

  #wrote(key: string, value: string, version: number, before: number): void {
    const known = this.#of(key);
    if (version <= before) this.#violated(8, `a write of ${key} has version ${version}, and an earlier one ${before}`);
    known.seen = version;
    this.#checkVersion(key, version, before);
    this.#learn(key, version, value);
  }

  /** `before` is the newest version that was acknowledged when the call began. A missing key has version 0. */
  #checkVersion(key: string, version: number, before: number): void {
    if (version !== 0 && version < before) this.#violated(8, `${key} has version ${version}, and had ${before} before`);
    const known = this.#of(key);
    known.acknowledged = Math.max(known.acknowledged, version);
  }

  #learn(key: string, version: number, value: string): void {
    const { values } = this.#of(key);
    const before = values.get(version);
    if (before !== undefined && before !== value)
      this.#violated(8, `version ${version} of ${key} is ${value}, and was ${before}`);
    values.set(version, value);
  }

  #checkPage({ entries, next }: KvPage, after: string, limit: number): void {
    const keys = entries.map(({ key }) => key);
    const isInOrder = keys.every((key, index) => key.startsWith(PREFIX) && key > (keys[index - 1] ?? after));
    if (!isInOrder || keys.length > limit || (next !== undefined && next !== keys.at(-1)))
      this.#violated(8, `a page of at most ${limit} keys after ${after} is ${keys.join(", ")}, then ${next}`);
  }

  #of(key: string): Known {
    let known = this.#known.get(key);
    if (known === undefined) this.#known.set(key, (known = { values: new Map(), seen: 0, acknowledged: 0 }));
    return known;
  }

  #newValue(): string {
    return `kv value ${++this.#values}`;
  }
}
