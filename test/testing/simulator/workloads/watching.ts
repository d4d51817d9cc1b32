/**
 * Watchers and live queries as a load. Each client watches a chain of transactions while it adds to the chain, and
 * follows two live queries whose results only rise: one that is woken by name, and one that is run in passes. Two
 * stores show the head of the chain, and must agree.
 * @module
 */

import type { LiveOptions } from "../../../../src/kernel/client/contract.ts";
import { liveQuery } from "../../../../src/kernel/client/live.ts";
import { storesOf } from "../../../../src/kernel/client/store.ts";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { watch } from "../../../../src/services/kv/client/watch.ts";
import type { KvVersioned } from "../../../../src/services/kv/machine.ts";
import type { ClientProcess, Violated } from "../../../../src/testing/simulator/workload/contract.ts";
import type { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { LoadFactory, Question } from "./load.ts";
import { HEAD_KEY, WATCHED_PREFIX, WatchChecks, writesOf } from "./watch-checks.ts";

const WRITES_PER_CLIENT = 8;
const CALL_OPTIONS = { timeoutMs: 2000 };
/** Two such values exceed a page, so the transaction and the snapshot travel in parts. */
const LARGE_VALUE_LENGTH = 33_000;
const LARGE_CHANCE = 0.02;
/** A subscriber is stale if it yields nothing while this many reads on its own connection show a newer state. */
const STALE_READS = 40;
const READ_EVERY_MS = 150;
const MAX_READER_PAUSE_MS = 1000;

const HEAD: Question = ["kv", "get", HEAD_KEY];
const TOTAL: Question = ["tester", "total", "k1"];

interface Subscriber {
  readonly name: string;
  readonly rule: number;
  /** A read that shows how far the subscriber must get. */
  readonly question: Question;
  /** The number that it has reached; -1 before its first result. */
  reached: number;
}

export const watchLoad: LoadFactory = ({ random, violated }) =>
  random.chance(0.5) ? { begin: (client) => [new Watching(client, violated).lane()] } : undefined;

class Watching {
  readonly #proc: ClientProcess;
  readonly #random: Random;
  readonly #violated: Violated;
  readonly #ended = new AbortController();
  /** Checks the stores, which must have at least this head. */
  #checkStores = (_head: number): void => {};

  constructor(proc: ClientProcess, violated: Violated) {
    this.#proc = proc;
    this.#random = proc.random.fork("watching");
    this.#violated = violated;
  }

  async lane(): Promise<void> {
    const subscribers = [this.#watch(), this.#live(HEAD), this.#live(TOTAL), this.#stores()];
    for (let write = 1; write <= WRITES_PER_CLIENT; write++) {
      await this.#proc.sleep(this.#random.pick([0, 0, 30, 400]));
      await this.#write();
      if (write < WRITES_PER_CLIENT && !this.#random.chance(0.2)) continue;
      for (const subscriber of subscribers) await this.#awaitLatest(subscriber);
    }
    this.#ended.abort();
  }

  #watch(): Subscriber {
    const subscriber = { name: "a watcher", rule: 20, question: HEAD, reached: -1 };
    const checks = new WatchChecks(this.#violated);
    void this.#follow(
      subscriber,
      (options) => watch(this.#proc.core, { ...options, prefix: WATCHED_PREFIX }),
      (batch) => {
        checks.check(batch);
        subscriber.reached = checks.head;
      },
    );
    return subscriber;
  }

  #live(question: Question): Subscriber {
    const subscriber = { name: `a live ${question[0]}.${question[1]}`, rule: 23, question, reached: -1 };
    void this.#follow(
      subscriber,
      (options) => liveQuery(this.#proc.core, ...question, options),
      (result) => {
        const number = numberIn(result);
        if (number <= subscriber.reached)
          this.#violated(23, `${subscriber.name} gives ${number} after ${subscriber.reached}`);
        subscriber.reached = number;
      },
    );
    return subscriber;
  }

  #stores(): Subscriber {
    const subscriber = { name: "a store", rule: 23, question: HEAD, reached: -1 };
    const storeOf = (query: string, input: unknown) => storesOf(this.#proc.core, "kv", query, { live() {} })(input);
    const stores = [storeOf("get", HEAD_KEY), storeOf("getMany", [HEAD_KEY])];
    this.#checkStores = (atLeast) => {
      const snapshots = stores.map((store) => store.getSnapshot());
      for (const { error } of snapshots)
        if (error !== undefined && !isTooNew(error) && error.code !== "Closed")
          this.#violated(23, `a store has ${String(error)}`);
      const heads = snapshots.filter(({ isLive }) => isLive).map(({ value }) => numberIn([value].flat()[0]));
      if (heads.some((head) => head !== heads[0] || head < Math.max(atLeast, subscriber.reached)))
        this.#violated(23, `stores show ${heads} after ${subscriber.reached}, and must have ${atLeast}`);
      subscriber.reached = heads[0] ?? subscriber.reached;
    };
    for (const store of stores)
      this.#ended.signal.addEventListener(
        "abort",
        store.subscribe(() => this.#checkStores(0)),
      );
    return subscriber;
  }

  async #follow<Item>(
    { name, rule }: Subscriber,
    subscribe: (options: LiveOptions) => AsyncIterable<Item>,
    take: (item: Item) => void,
  ): Promise<void> {
    const { signal } = this.#ended;
    const pauses = this.#random.fork(name);
    while (!signal.aborted) {
      try {
        for await (const item of subscribe({ signal, timeoutMs: Number.POSITIVE_INFINITY })) {
          take(item);
          if (pauses.chance(0.2)) await this.#proc.sleep(pauses.integer(0, MAX_READER_PAUSE_MS));
        }
        return;
      } catch (error) {
        // The client can be newer than the cluster's machines.
        if (!isTooNew(error)) return this.#violated(rule, `${name} ends with ${String(error)}`);
        await this.#proc.sleep(READ_EVERY_MS);
      }
    }
  }

  async #write(): Promise<void> {
    const { core } = this.#proc;
    const length = this.#random.chance(LARGE_CHANCE) ? LARGE_VALUE_LENGTH : 0;
    try {
      const head = (await core.ask(...HEAD, CALL_OPTIONS)) as KvVersioned | undefined;
      const writes = writesOf(numberIn(head) + 1).map(({ key, value }) =>
        value === undefined ? { key, delete: true } : { key, value: value.padEnd(length) },
      );
      const checks = [{ key: HEAD_KEY, version: head?.version ?? 0 }];
      const optimistic = this.#random.chance(0.5) ? () => {} : undefined;
      await core.execute("kv", "transact", { checks, writes }, { ...CALL_OPTIONS, optimistic });
      // If the check has failed, another client has written this head.
      if (optimistic !== undefined) this.#checkStores(numberIn(head) + 1);
    } catch (error) {
      if (!(error instanceof ViewstampError)) throw error;
    }
  }

  /** Gives up, without a verdict, when a read fails. */
  async #awaitLatest(subscriber: Subscriber): Promise<void> {
    const { core, sleep } = this.#proc;
    const { name, rule, question } = subscriber;
    let latest: number | undefined;
    for (let reads = 0; reads < STALE_READS; reads++) {
      const before = subscriber.reached;
      try {
        const found = numberIn(await core.ask(...question, CALL_OPTIONS));
        latest ??= found;
      } catch (error) {
        if (error instanceof ViewstampError) return;
        throw error;
      }
      if (Math.max(subscriber.reached, 0) >= latest) return;
      await sleep(READ_EVERY_MS);
      if (subscriber.reached !== before) reads = 0;
    }
    this.#violated(rule, `${name} stays at ${subscriber.reached} while reads show ${latest}`);
  }
}

function numberIn(result: unknown): number {
  return typeof result === "number" ? result : Number((result as KvVersioned | undefined)?.value ?? 0);
}

function isTooNew(error: unknown): boolean {
  return error instanceof ViewstampError && error.code === "WrongMachine";
}
