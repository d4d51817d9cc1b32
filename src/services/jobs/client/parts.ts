/**
 * Sends and fetches large values in parts (docs/internals/jobs.md#large-values).
 * @module
 */

import { sleep } from "../../../kernel/client/aborts.ts";
import type { ClientCore, CommandOptions } from "../../../kernel/client/contract.ts";
import { unordered } from "../../../kernel/client/order.ts";
import { isTransient, retryDelayMs } from "../../../kernel/client/retry.ts";
import { hasCode, ViewstampError } from "../../../kernel/protocol/errors.ts";
import type { JobRef } from "../machine/calls.ts";
import { MIN_PART_BYTES, PART_BYTES } from "../machine/limits.ts";
import type { Parts, StagedRef, StageInput } from "../machine/part-calls.ts";
import type { Send } from "./bulk.ts";
import { LargeValue } from "./values.ts";

const MACHINE = "viewstampJobs";
/** So many parts keep a link busy, and delay a heartbeat or another call by little. */
const WINDOW = 4;
/** How often `askWhole` reads a job whose values keep changing. */
const MAX_READS = 10;
/** The fields of a reply that may be large, and those that stand for them. */
const PARTS_OF = { data: "dataParts", result: "resultParts", value: "parts" };

/** What the uploads of one client share. */
interface Sender {
  partsInFlight: number;
  lastNumber: number;
}

const senders: WeakMap<ClientCore, Sender> = /* @__PURE__ */ new WeakMap();

/** The large values of one command. */
export class Upload {
  /** For that command. The values end with the session that has staged them, so it must too. */
  options: CommandOptions;
  use: StageInput["use"];
  readonly #core: ClientCore;
  readonly #attempt: StageInput["attempt"];
  readonly #sender: Sender;
  readonly #staged: StagedRef[] = [];

  constructor(core: ClientCore, use: StageInput["use"], options: CommandOptions, attempt?: StageInput["attempt"]) {
    this.options = options;
    this.#core = core;
    this.use = use;
    this.#attempt = attempt;
    this.#sender = senders.get(core) ?? { partsInFlight: 0, lastNumber: 0 };
    senders.set(core, this.#sender);
  }

  /** If the field has a large value, stages that, and returns the input with `parts` in its place. */
  async stage<Input extends object>(queue: string, input: Input, field: keyof Input): Promise<Input> {
    const value = input[field];
    if (!(value instanceof LargeValue)) return input;
    try {
      return { ...input, [field]: undefined, parts: await this.#send(queue, value.encoded) };
    } catch (error) {
      throw explained(error);
    }
  }

  /** Frees what the command has not used. Call this once it has been sent, or never will be. */
  release(): void {
    for (const ref of this.#staged.splice(0)) void this.#unstage(ref);
  }

  async #send(queue: string, encoded: Uint8Array): Promise<Parts> {
    const [core, sender] = [this.#core, this.#sender];
    const session = this.options.session === undefined ? await core.openSession(this.options) : core.session;
    const options = (this.options = { ...this.options, session: this.options.session ?? session!.id });
    const size = Math.max(MIN_PART_BYTES, Math.min(PART_BYTES, (session?.maxBodyBytes ?? 0) >> 1));
    const ref = { queue, number: ++sender.lastNumber };
    this.#staged.push(ref);
    const input = { ...ref, bytes: encoded.length, use: this.use, ...(this.#attempt && { attempt: this.#attempt }) };
    const parts = await core.execute(MACHINE, "stage", input, options, unordered);
    const sendPart = async (index: number): Promise<void> => {
      const part = encoded.subarray(index * size, (index + 1) * size);
      sender.partsInFlight++;
      try {
        await core.execute(MACHINE, "stagePart", { ...ref, index, part }, options, unordered);
      } finally {
        sender.partsInFlight--;
      }
    };
    await pipelined(0, Math.ceil(encoded.length / size), sendPart, () => sender.partsInFlight >= WINDOW);
    return parts as Parts;
  }

  /** Never rejects. If it fails for good, the session has ended, or has staged nothing. */
  async #unstage(ref: StagedRef): Promise<void> {
    const { environment } = this.#core;
    const options = { session: this.options.session!, timeoutMs: Infinity };
    for (let retries = 0; ; retries++)
      try {
        await this.#core.execute(MACHINE, "unstage", ref, options, unordered);
        return;
      } catch (error) {
        if (!isTransient(error)) return;
        await sleep(environment, retryDelayMs(environment, retries));
      }
  }
}

export async function uploading<Result>(upload: Upload, send: (upload: Upload) => Promise<Result>): Promise<Result> {
  try {
    return await send(upload);
  } finally {
    upload.release();
  }
}

/** The command that would use the value has not been sent, so its outcome is known. */
function explained(error: unknown): unknown {
  const isUnknown = error instanceof ViewstampError && error.outcomeUnknown;
  return isUnknown ? new ViewstampError(error.code, `${error.message}; the value was not stored`) : error;
}

/** Calls `run` in order. One call is always under way, and more unless the window `isFull`. */
async function pipelined(
  from: number,
  count: number,
  run: (index: number) => Promise<void>,
  isFull: (own: number) => boolean,
): Promise<void> {
  const pending: Promise<void>[] = [];
  for (let index = from; index < count; index++) {
    while (pending.length > 0 && isFull(pending.length)) await pending.shift();
    pending.push(run(index));
    // Only the first failure is awaited.
    pending.at(-1)!.catch(() => {});
  }
  await Promise.all(pending);
}

/** @throws {ViewstampError} `JobDataDropped` if the value has been freed */
export async function fetchLarge(
  send: Send,
  queue: string,
  { id, bytes }: Parts,
  window: number = WINDOW,
): Promise<LargeValue> {
  const encoded = new Uint8Array(bytes);
  let size = 0;
  const fetchPart = async (index: number): Promise<void> => {
    const part = (await send("part", { queue, id, index })) as Uint8Array | undefined;
    if (part === undefined)
      throw new ViewstampError("JobDataDropped", "a large value was dropped or removed while it was being read");
    size ||= part.length;
    encoded.set(part, index * size);
  };
  await fetchPart(0);
  await pipelined(1, Math.ceil(bytes / size), fetchPart, (own) => own >= window);
  return new LargeValue(encoded);
}

/** @throws {ViewstampError} `JobDataDropped` if the value has been freed */
export async function fetchParts(send: Send, queue: string, parts: Parts): Promise<unknown> {
  return (await fetchLarge(send, queue, parts)).decode();
}

export function lacksLargeValue(reply: unknown): boolean {
  return (
    largeBatchOf(reply) !== undefined || Object.values(PARTS_OF).some((field) => Object(reply)[field] !== undefined)
  );
}

/** In a reply of `readStep`. */
function largeBatchOf(reply: unknown): { values?: unknown[]; parts?: Parts } | undefined {
  const batch = Object(reply).stream?.batches?.[0];
  return batch?.parts === undefined ? undefined : batch;
}

/** Asks `get` or `readStep`, and fetches the reply's large values. If one is freed meanwhile, it asks again. */
export async function askWhole(
  send: Send,
  query: string,
  ref: JobRef,
  fetch: (parts: Parts) => Promise<unknown> = (parts) => fetchParts(send, ref.queue, parts),
): Promise<unknown> {
  for (let reads = 1; ; reads++) {
    const reply = (await send(query, ref)) as Record<string, unknown>;
    if (!lacksLargeValue(reply)) return reply;
    try {
      for (const [field, partsField] of Object.entries(PARTS_OF)) {
        if (reply[partsField] !== undefined) reply[field] = await fetch(reply[partsField] as Parts);
        delete reply[partsField];
      }
      const batch = largeBatchOf(reply);
      if (batch !== undefined) batch.values = [await fetch(batch.parts!)];
      delete batch?.parts;
      return reply;
    } catch (error) {
      if (!hasCode(error, "JobDataDropped") || reads === MAX_READS) throw error;
    }
  }
}
