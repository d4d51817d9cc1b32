/**
 * The calls that version 2 of `kv` adds, as a load. A pair of keys that is only ever written and read together counts
 * as one register, so the linearizability checker judges transactions. Rule 16 judges the expiring keys.
 * @module
 */

import type { ClientCore } from "../../../../src/kernel/client/contract.ts";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import type { KvCounter, KvDeleted, KvTransacted, KvVersioned } from "../../../../src/services/kv/machine.ts";
import type { Violated } from "../../../../src/testing/simulator/workload/contract.ts";
import type { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { HistoryRecorder, RegisterOp } from "../checkers/history.ts";
import { EXPIRING_PREFIX } from "../rules/expiry.ts";

/** Short, so that keys expire while they are being read and the run can come to rest. */
const TTLS_MS = [1, 3, 10, 30, 100, 1000];
const READS_AFTER_WRITE = 3;
const RECENT_KEYS = 8;

/** What the calls without a register record. A read that is dropped or never ends constrains nothing. */
const NO_OP: RegisterOp = { type: "get", value: null };

interface Caller {
  readonly client: number;
  readonly core: ClientCore;
  readonly random: Random;
  readonly options: { readonly timeoutMs: number };
}

interface PairState {
  readonly value: string | null;
  readonly version: number;
}

const ABSENT: PairState = { value: null, version: 0 };

export class KvVersion2Calls {
  readonly #pairs: number;
  readonly #history: HistoryRecorder;
  readonly #violated: Violated;
  /** The last state that any client saw of each pair. */
  readonly #seen: Map<string, PairState> = new Map();
  readonly #counts: Set<number> = new Set();
  #highestCount = 0;
  #increments = 0;
  #highestFence = 0n;
  #lastFence = 0n;
  #expiring = 0;
  #values = 0;

  constructor(pairs: number, history: HistoryRecorder, violated: Violated) {
    this.#pairs = pairs;
    this.#history = history;
    this.#violated = violated;
  }

  call(client: number, core: ClientCore, random: Random, timeoutMs: number): Promise<void> {
    const caller = { client, core, random, options: { timeoutMs } };
    const pair = `pair/${random.integer(1, this.#pairs)}/`;
    return random.pick([
      () => this.#readPair(caller, pair),
      () => this.#readPair(caller, pair),
      () => this.#transact(caller, pair),
      () => this.#transact(caller, pair),
      () => (random.chance(0.5) ? this.#deletePair(caller, pair) : this.#failOneCheck(caller, pair)),
      () => (random.chance(0.5) ? this.#increment(caller) : this.#putWithTwoTokens(caller)),
      () => this.#putExpiring(caller),
      () => this.#readExpiring(caller, this.#expiring - random.integer(0, RECENT_KEYS)),
    ])();
  }

  /** `act` returns what happened to the register, or nothing if the call is not about one. */
  async #record(
    { client }: Caller,
    key: string,
    op: RegisterOp,
    act: () => Promise<RegisterOp | undefined>,
  ): Promise<void> {
    const number = this.#history.begin(client, key, op);
    try {
      const outcome = await act();
      if (outcome === undefined) this.#history.drop(number);
      else this.#history.close(number, outcome);
    } catch (error) {
      this.#history.failed(number, error);
    }
  }

  #readPair(caller: Caller, pair: string): Promise<void> {
    return this.#record(caller, pair, NO_OP, async () => {
      const [a, b] = (await caller.core.ask("kv", "getMany", keysOf(pair), caller.options)) as (
        | KvVersioned
        | undefined
      )[];
      if (a?.value !== b?.value || a?.version !== b?.version)
        this.#violated(8, `${pair} is read in the middle of a transaction: ${JSON.stringify([a, b])}`);
      const state = a === undefined ? ABSENT : { value: String(a.value), version: a.version };
      this.#seen.set(pair, state);
      return { type: "get", value: state.value };
    });
  }

  #transact(caller: Caller, pair: string): Promise<void> {
    const { value: from, version } = this.#seen.get(pair) ?? ABSENT;
    const to = caller.random.chance(0.2) ? null : `pair value ${++this.#values}`;
    const checks = keysOf(pair).map((key) => ({ key, version }));
    const writes = keysOf(pair).map((key) => (to === null ? { key, delete: true } : { key, value: to }));
    return this.#record(caller, pair, { type: "cas", from, to, done: true }, async () => {
      const result = (await caller.core.execute("kv", "transact", { checks, writes }, caller.options)) as KvTransacted;
      if (result.done) this.#seen.set(pair, to === null ? ABSENT : { value: to, version: result.version });
      return { type: "cas", from, to, done: result.done };
    });
  }

  /** The two keys never have different versions, so at most one of these checks holds. */
  #failOneCheck(caller: Caller, pair: string): Promise<void> {
    const { version } = this.#seen.get(pair) ?? ABSENT;
    const wrong = caller.random.integer(0, 1);
    const checks = keysOf(pair).map((key, index) => ({ key, version: index === wrong ? version + 1 : version }));
    const writes = keysOf(pair).map((key) => ({ key, value: "never written" }));
    return this.#record(caller, pair, NO_OP, async () => {
      const result = (await caller.core.execute("kv", "transact", { checks, writes }, caller.options)) as KvTransacted;
      if (result.done) this.#violated(8, `a transaction on ${pair} is done although a check fails`);
    });
  }

  #deletePair(caller: Caller, pair: string): Promise<void> {
    return this.#record(caller, pair, { type: "put", value: null }, async () => {
      const { deleted } = (await caller.core.execute("kv", "deletePrefix", pair, caller.options)) as KvDeleted;
      if (deleted !== 0 && deleted !== 2) this.#violated(8, `deletePrefix finds ${deleted} keys under ${pair}`);
      return { type: "put", value: null, ...(deleted > 0 ? { hadValue: true } : { found: null }) };
    });
  }

  #increment(caller: Caller): Promise<void> {
    const before = this.#highestCount;
    this.#increments++;
    return this.#record(caller, "counter", NO_OP, async () => {
      const { value } = (await caller.core.execute("kv", "increment", { key: "counter" }, caller.options)) as KvCounter;
      if (value <= before || value > this.#increments || this.#counts.has(value))
        this.#violated(8, `increment returns ${value} after ${before}, with ${this.#increments} requested`);
      this.#counts.add(value);
      this.#highestCount = Math.max(this.#highestCount, value);
    });
  }

  /** The key expires at once, and must still refuse the older token. */
  async #putWithTwoTokens(caller: Caller): Promise<void> {
    const fence = (this.#lastFence += 2n);
    await this.#putFenced(caller, fence);
    await this.#putFenced(caller, fence - 1n);
  }

  #putFenced(caller: Caller, fence: bigint): Promise<void> {
    const before = this.#highestFence;
    return this.#record(caller, "fenced", NO_OP, async () => {
      try {
        await caller.core.execute("kv", "put", { key: "fenced", value: "", fence, ttlMs: 1 }, caller.options);
      } catch (error) {
        if (error instanceof ViewstampError && error.code === "Fenced") return;
        throw error;
      }
      if (fence < before) this.#violated(13, `a put with token ${fence} is accepted after one with token ${before}`);
      if (fence > this.#highestFence) this.#highestFence = fence;
    });
  }

  async #putExpiring(caller: Caller): Promise<void> {
    const { core, random, options } = caller;
    const number = ++this.#expiring;
    const end = random.chance(0.25) ? { ephemeral: true } : { ttlMs: random.pick(TTLS_MS) };
    const put = { key: `${EXPIRING_PREFIX}${number}`, value: "", ...end };
    let reads = 0;
    await this.#record(caller, EXPIRING_PREFIX, NO_OP, async () => {
      await core.execute("kv", "put", put, options);
      reads = READS_AFTER_WRITE;
    });
    for (; reads > 0; reads--) await this.#readExpiring(caller, number);
  }

  #readExpiring(caller: Caller, number: number): Promise<void> {
    return this.#record(caller, EXPIRING_PREFIX, NO_OP, async () => {
      await caller.core.ask("kv", "get", `${EXPIRING_PREFIX}${number}`, caller.options);
    });
  }
}

function keysOf(pair: string): string[] {
  return [`${pair}a`, `${pair}b`];
}
