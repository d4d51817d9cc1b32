/**
 * An `emit` returns nothing, so it cannot fail later. What it has accepted is therefore sent until it is stored, and
 * it throws when too much waits. Each message is numbered, so that receivers drop one that was stored twice.
 * @module
 */

import { writesOf } from "../../kernel/client/accepting.ts";
import type { CallOptions } from "../../kernel/client/contract.ts";
import { hasCode } from "../../kernel/protocol/errors.ts";
import { newPublisherId, writeOf } from "../../services/channels/messages.ts";
import { Outbox } from "../../services/channels/outbox.ts";
import type { ChannelStore } from "../../services/channels/types.ts";
import type { KvDelete, KvPut, KvTransacted, KvTransaction } from "../../services/kv/calls.ts";
import { partsOf } from "./parts.ts";
import { pause } from "./pause.ts";

const RETRY_MS = 250;

export class Sender {
  readonly #store: ChannelStore;
  readonly #prefix: string;
  readonly #report: (error: unknown) => void;
  readonly #publisherId = newPublisherId();
  readonly #outbox: Outbox;
  #lastSerial = 0;

  constructor(store: ChannelStore, prefix: string, report: (error: unknown) => void) {
    this.#store = store;
    this.#prefix = prefix;
    this.#report = report;
    this.#outbox = new Outbox({ transact: (input, options) => this.#untilStored(input, options) }, writesOf(store));
  }

  get isFull(): boolean {
    return this.#outbox.isFull;
  }

  /** @throws {ViewstampError} `Overloaded` */
  checkCapacity(): void {
    this.#outbox.checkCapacity("emit less at once");
  }

  /** @throws {TypeError} if JSON cannot hold the message. */
  writesOf(channel: string, message: { readonly uid: string }): KvPut[] {
    const parts = partsOf(message, ++this.#lastSerial);
    return parts.map((part) => writeOf(this.#prefix, this.#publisherId, channel, part));
  }

  send(writes: readonly (KvPut | KvDelete)[]): Promise<unknown> {
    return Promise.all(writes.map((write) => this.#outbox.add(write)));
  }

  async #untilStored(input: KvTransaction, options: CallOptions | undefined): Promise<KvTransacted> {
    for (let tries = 1; ; tries++) {
      try {
        return await this.#store.transact(input, { ...options, timeoutMs: Number.POSITIVE_INFINITY });
      } catch (error) {
        if (!hasCode(error, "QuotaExceeded", "Overloaded", "SessionExpired")) throw error;
        if (tries === 1 && error.code !== "SessionExpired") this.#report(error);
        await pause(RETRY_MS);
      }
    }
  }
}
