/**
 * Keeps a client's writes to each key in the order of its calls, although a commit may have to wait in the queue of the
 * jobs client. A write that shares a key with an unsent one joins that queue behind it. Other writes go on at once.
 * Those whose turn has come may still wait for a prefix delete, in `PrefixOrder`.
 * @module
 */

import type { CallOptions, ClientCore, CommandOptions } from "../../kernel/client/contract.ts";
import type { HeldKind } from "../../kernel/client/held-writes.ts";
import { decodeCall, encodeCall } from "../../kernel/protocol/calls.ts";
import type { OrderedCalls } from "../jobs/client/connection.ts";
import { hasPlace, type PrefixOrder, prefixOrderOf } from "../kv/client/prefix-order.ts";
import { type Write as KeyWrite, type Touched, touchedBy } from "../kv/client/touched.ts";

/** Marks the options of a command that has had its turn. */
const IN_TURN = Symbol("in turn");

/** A key or a prefix that unsent writes touch. `OrderedCalls` orders the calls of a lane as it does those of a queue. */
interface Lane {
  readonly name: string;
  readonly kind: Touched["kind"];
  /** The unsent writes that name it. Those that only overlap with it do not keep it alive. */
  unsent: number;
}

export interface Write extends KeyWrite {
  /** The queues of its jobs. */
  readonly queues: readonly string[];
}

/** Sends the write's command, which ends its wait. */
export type Execute = (input: unknown, options: CommandOptions) => Promise<unknown>;

const orders: WeakMap<OrderedCalls, KeyOrder> = /* @__PURE__ */ new WeakMap();

export function keyOrderOf(core: ClientCore, calls: OrderedCalls): KeyOrder {
  return orders.getOrInsertComputed(calls, () => new KeyOrder(core, calls));
}

export class KeyOrder {
  readonly #core: ClientCore;
  readonly #calls: OrderedCalls;
  readonly #prefixOrder: PrefixOrder;
  readonly #lanes: Readonly<Record<Lane["kind"], Map<string, Lane>>> = { key: new Map(), prefix: new Map() };

  constructor(core: ClientCore, calls: OrderedCalls) {
    this.#core = core;
    this.#calls = calls;
    this.#prefixOrder = prefixOrderOf(core);
    core.defer = (machine, command, input, options) => {
      const write = { machine, command, input, queues: [] };
      const waits = !(IN_TURN in options || hasPlace(options)) && this.mustWait(write);
      return waits ? this.enqueue(write, options) : this.#prefixOrder.defer(write, options);
    };
  }

  /** Whether an unsent write touches one of this write's keys. */
  mustWait(write: Write): boolean {
    return !this.#isEmpty && this.#overlapping(touchedBy(write)).length > 0;
  }

  /** Sends a write in its turn. The input is copied, because the caller may change it meanwhile. */
  async enqueue(write: Write, options: CommandOptions): Promise<unknown> {
    const body = encodeCall(write.machine, write.command, write.input).slice();
    const kind = write.queues.length > 0 ? "slow" : "displaced";
    return this.#inTurn(write, kind, options, body.length, (execute, left) => {
      const { input } = decodeCall(body);
      const send = (): Promise<unknown> => execute(input, left);
      // Later adds must not overtake its jobs.
      const waits = write.queues.length > 0 && this.#prefixOrder.mustWait({ ...write, input });
      return waits ? this.#calls.reserving(write.queues, send) : send();
    });
  }

  /** For a write whose `send` first stages large values of this size. Its queues and keys wait until it has ended. */
  enqueueUpload(
    write: Write,
    options: CommandOptions,
    bytes: number,
    send: (execute: Execute, options: CommandOptions) => Promise<unknown>,
  ): Promise<unknown> {
    return this.#inTurn(write, "slow", options, bytes, (execute, left, places) =>
      this.#calls.reserving(places, () => send(execute, left)),
    );
  }

  async #inTurn(
    write: Write,
    kind: HeldKind,
    given: CommandOptions,
    bytes: number,
    send: (execute: Execute, options: CommandOptions, places: readonly unknown[]) => Promise<unknown>,
  ): Promise<unknown> {
    // The queue neither accepts a session nor keeps the marks of other modules.
    const kept = { ...given };
    const { session, ...options } = kept;
    const touched = touchedBy(write);
    const lanes = this.#join(touched);
    const places = [...write.queues, ...this.#overlapping(touched)];
    let isSent = false;
    const execute: Execute = (input, left) => {
      isSent = true;
      const reply = this.#core.execute(write.machine, write.command, input, { ...left, [IN_TURN]: true } as never);
      // The session keeps the order from here on.
      this.#leave(lanes.splice(0));
      return reply;
    };
    const run = (left: CallOptions): Promise<unknown> => send(execute, { ...kept, ...left }, places);
    try {
      const reply = this.#calls.call(options, run, bytes, places);
      return await (isSent ? reply : this.#prefixOrder.held.add(kind, reply));
    } finally {
      this.#leave(lanes);
    }
  }

  get #isEmpty(): boolean {
    return this.#lanes.key.size + this.#lanes.prefix.size === 0;
  }

  #overlapping({ kind, names }: Touched): Lane[] {
    const { key: keys, prefix: prefixes } = this.#lanes;
    const above = prefixes.values().filter((lane) => names.some((name) => name.startsWith(lane.name)));
    if (kind === "key") return [...above, ...names.flatMap((name) => keys.get(name) ?? [])];
    const isBelow = (lane: Lane): boolean => names.some((name) => lane.name.startsWith(name));
    return [...above, ...prefixes.values().filter(isBelow), ...keys.values().filter(isBelow)];
  }

  #join({ kind, names }: Touched): Lane[] {
    const lanes = names.map((name) => this.#lanes[kind].getOrInsert(name, { name, kind, unsent: 0 }));
    for (const lane of lanes) lane.unsent++;
    return lanes;
  }

  #leave(lanes: readonly Lane[]): void {
    for (const lane of lanes) if (--lane.unsent === 0) this.#lanes[lane.kind].delete(lane.name);
  }
}
