/**
 * `register` of `kv` clients: an ephemeral key that is written again whenever it is lost (docs/guides/kv.md).
 * @module
 */

import { firstOf, sleep } from "../../../kernel/client/aborts.ts";
import { checkFields } from "../../../kernel/client/argument-checks.ts";
import type { CallOptions, ClientCore } from "../../../kernel/client/contract.ts";
import { Handlers } from "../../../kernel/client/handlers.ts";
import { liveQuery } from "../../../kernel/client/live.ts";
import { checkCallOptions } from "../../../kernel/client/options.ts";
import { hasCode, ViewstampError } from "../../../kernel/protocol/errors.ts";
import { checkOption } from "../../../kernel/protocol/option-checks.ts";
import type { SessionId } from "../../../kernel/protocol/session.ts";
import { printable } from "../../../kernel/util/printable.ts";
import { isPlainPut, type KvValue, MAX_KEY_LENGTH, MAX_VALUE_BYTES } from "../values.ts";
import { keepRunning } from "./keep-running.ts";
import { keysOf } from "./keys-of.ts";

/** The options of `register`. */
export interface KvRegisterOptions {
  /** The key. Give each process its own. */
  readonly key: string;
  /** Its value. */
  readonly value: KvValue;
  /**
   * Called when the cluster refuses to write the key again, for example with `QuotaExceeded`. The write is retried.
   * Default: logs the error.
   */
  readonly onError?: ((error: ViewstampError) => void) | undefined;
}

/** A key that its client keeps present. */
export interface KvRegistration {
  /**
   * Changes the value, also for every later session. A plain `put` would make the key permanent instead. If the write
   * fails, the call rejects, and the write is retried in the background.
   * @throws {ViewstampError} `InvalidInput` or `Closed`, which change nothing
   */
  update(value: KvValue, options?: CallOptions): Promise<void>;
  /**
   * Deletes the key, unless another client has written it since. In an outage it resolves after a second, and deletes
   * it later.
   */
  close(): Promise<void>;
  /** The same as `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>;
}

const CLOSE_MS = 1000;
const FOR_EVER = Number.POSITIVE_INFINITY;

interface Written {
  readonly session: SessionId;
  readonly version: number;
}

export async function register(
  core: ClientCore,
  options: KvRegisterOptions,
  callOptions: CallOptions = {},
): Promise<KvRegistration> {
  checkFields(options, ["key", "value", "onError"], "register");
  checkCallOptions(callOptions);
  const { key, value: given, onError = logger(key) } = options;
  checkOption(typeof onError === "function", "onError", "a function", onError);
  let value = checkedCopy(key, given);
  const errorHandlers = new Handlers<[ViewstampError]>(core.environment);
  errorHandlers.add(onError);
  const closing = new AbortController();

  const write = async (openOptions: CallOptions, putOptions: CallOptions): Promise<Written> => {
    for (;;) {
      const session = (await core.openSession(openOptions)).id;
      try {
        const write = { key, value, ephemeral: true };
        const reply = await core.execute("kv", "put", write, { ...putOptions, session }, keysOf);
        return { session, version: (reply as { readonly version: number }).version };
      } catch (error) {
        if (!hasCode(error, "SessionExpired")) throw error;
      }
    }
  };

  let written = await write(callOptions, callOptions);
  /** Aborts when an update fails. The key's value and version are then unknown until the next rewrite. */
  let stale = new AbortController();
  const updates = new Set<Promise<unknown>>();

  const update = async (next: KvValue, updateOptions: CallOptions = {}): Promise<void> => {
    checkCallOptions(updateOptions);
    if (closing.signal.aborted) throw new ViewstampError("Closed", "the registration is closed");
    value = checkedCopy(key, next);
    const writing = write(updateOptions, updateOptions);
    updates.add(writing);
    try {
      written = await writing;
    } catch (error) {
      stale.abort();
      throw error;
    } finally {
      updates.delete(writing);
    }
  };

  const rewrite = async (): Promise<void> => {
    await untilLost(core, key, written.session, [closing.signal, stale.signal]);
    if (closing.signal.aborted) return;
    const wasStale = stale.signal.aborted;
    stale = new AbortController();
    try {
      // The put is never abandoned, because `close` needs its version.
      written = await write({ signal: closing.signal, timeoutMs: FOR_EVER }, { timeoutMs: FOR_EVER });
    } catch (error) {
      if (wasStale) stale.abort();
      throw error;
    }
  };
  const removed = keepRunning(core, closing.signal, (error) => errorHandlers.call(error), rewrite)
    .then(async () => {
      await Promise.allSettled(updates);
      if (stale.signal.aborted)
        written = await write({ timeoutMs: FOR_EVER }, { timeoutMs: FOR_EVER }).catch(() => written);
      const { session, version } = written;
      return core.execute("kv", "compareAndSet", { key, version }, { session, timeoutMs: FOR_EVER }, keysOf);
    })
    // The end of the session deletes the key in any case.
    .catch(() => {});

  const close = async (): Promise<void> => {
    closing.abort();
    const done = new AbortController();
    void removed.then(() => done.abort());
    await sleep(core.environment, CLOSE_MS, done.signal);
  };
  return { update, close, [Symbol.asyncDispose]: close };
}

/** Retries repeat their error, so only one with another code is logged again. */
function logger(key: string): (error: ViewstampError) => void {
  let lastCode: string | undefined;
  return ({ code, message }) => {
    if (code !== lastCode) console.error(printable(`viewstamp: ${JSON.stringify(key)} is not registered: ${message}`));
    lastCode = code;
  };
}

function checkedCopy(key: string, value: KvValue): KvValue {
  if (isPlainPut({ key, value })) return typeof value === "string" ? value : Uint8Array.from(value);
  const text = `register takes a key of at most ${MAX_KEY_LENGTH} characters, and a string or Uint8Array of at most ${MAX_VALUE_BYTES} bytes`;
  throw new ViewstampError("InvalidInput", text);
}

/**
 * Resolves when the key is missing, or its session is lost. The client learns of a lost session before the cluster ends
 * it, so the key can move to the next session without a gap. Also resolves when a signal aborts or the client closes.
 */
async function untilLost(core: ClientCore, key: string, session: SessionId, signals: AbortSignal[]): Promise<void> {
  if (core.session?.id !== session) return;
  const ended = firstOf(signals);
  const unsubscribe = core.onSession(ended.abort);
  try {
    for await (const found of liveQuery(core, "kv", "get", key, { signal: ended.signal, timeoutMs: FOR_EVER })) {
      if (found === undefined) return;
    }
  } finally {
    unsubscribe();
    ended.release();
  }
}
