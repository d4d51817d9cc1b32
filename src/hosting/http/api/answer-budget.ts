/**
 * The fields that a node adds to an idempotency key: the budget for stored answers, and the caller's
 * acknowledgements (docs/reference/http-api.md#retries).
 * @module
 */

import type { HttpRequest } from "../../../kernel/protocol/http.ts";
import type { HttpNode } from "../../../kernel/replica/monitor.ts";
import { type AnswerAck, MAX_ACKS, type RetryKey } from "../../../services/gateway/calls.ts";
import { invalidInput } from "../errors.ts";
import { percentDecoded } from "./request.ts";

export const MAX_KEY_LENGTH = 255;

const MAX_BUDGET_BYTES = 64 * 1024 * 1024;
const BUDGETS_PER_QUOTA = 8;
const QUOTA_CACHE_MS = 1000;

export class AnswerBudget {
  readonly #node: HttpNode;
  #cached: { readonly until: number; readonly bytes: Promise<number> } | undefined;

  constructor(node: HttpNode) {
    this.#node = node;
  }

  async fieldsFor({ headers }: HttpRequest): Promise<Pick<RetryKey, "budgetBytes" | "acks">> {
    const acks = acksIn(headers.get("Idempotency-Ack") ?? "");
    const now = this.#node.environment.now();
    if (this.#cached === undefined || this.#cached.until <= now)
      this.#cached = { until: now + QUOTA_CACHE_MS, bytes: this.#budgetBytes() };
    return { budgetBytes: await this.#cached.bytes, ...(acks.length > 0 && { acks }) };
  }

  /** The status has the smallest quota among the nodes, which may be less than this node's own. */
  async #budgetBytes(): Promise<number> {
    const gauge = (await this.#node.inspect())?.status.gauges?.find(({ name }) => name === "state_bytes");
    const quota = Math.min(gauge?.limit ?? Infinity, this.#node.options.maxStateBytes ?? Infinity);
    return Math.min(MAX_BUDGET_BYTES, Math.ceil(quota / BUDGETS_PER_QUOTA));
  }
}

function acksIn(header: string): AnswerAck[] {
  const items = header.split(",").flatMap((item) => item.trim() || []);
  if (items.length > MAX_ACKS) throw invalidInput(`Idempotency-Ack may list at most ${MAX_ACKS} keys`);
  return items.map((item) => {
    const [, encoded = "", flag] = /^([^;]+)(; ?only-attempt)?$/.exec(item) ?? [];
    const name = percentDecoded(encoded);
    if (name === "" || name.length > MAX_KEY_LENGTH)
      throw invalidInput("Idempotency-Ack must be a list of percent-encoded keys, each with an optional ;only-attempt");
    return { name, isOnlyAttempt: flag !== undefined };
  });
}
