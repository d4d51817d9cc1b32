/**
 * `register` of `kv` clients: an ephemeral key that is written again whenever it is lost (docs/guides/kv.md).
 * @module
 */

import { firstOf, sleep } from "../../client/aborts.ts";
import type { CallOptions, ClientCore } from "../../client/contract.ts";
import { Handlers } from "../../client/handlers.ts";
import { liveQuery } from "../../client/live.ts";
import { checkCallOptions } from "../../client/options.ts";
import { hasCode, ViewstampError } from "../../protocol/errors.ts";
import { checkOption, refuseUnknown } from "../../protocol/option-checks.ts";
import type { SessionId } from "../../protocol/session.ts";
import { isPlainPut, type KvValue, MAX_KEY_LENGTH, MAX_VALUE_BYTES } from "../values.ts";
import { keepRunning } from "./keep-running.ts";

/** The options of `register`. */
export interface KvRegisterOptions {
  /** The key. Give each process its own. */
  readonly key: string;
  /** Its value. */
  readonly value: KvValue;
  /** Called when the cluster refuses to write the key again, for example with `QuotaExceeded`. The write is retried. */
  readonly onError?: ((error: ViewstampError) => void) | undefined;
}

/** A key that its client keeps present. */
export interface KvRegistration {
  /** Deletes the key, unless another client has written it since. In an outage it resolves after a second, and deletes it later. */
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
  refuseUnknown(options, ["key", "value", "onError"], "register");
  checkCallOptions(callOptions);
  const { key, value: given, onError = () => {} } = options;
  checkOption(typeof onError === "function", "onError", "a function", onError);
  if (!isPlainPut({ key, value: given })) {
    const text = `register takes a key of at most ${MAX_KEY_LENGTH} characters, and a string or Uint8Array of at most ${MAX_VALUE_BYTES} bytes`;
    throw new ViewstampError("InvalidInput", text);
  }
  const value = typeof given === "string" ? given : Uint8Array.from(given);
  const errorHandlers = new Handlers<[ViewstampError]>(core.environment);
  errorHandlers.add(onError);
  const closing = new AbortController();

  const write = async (openOptions: CallOptions, putOptions: CallOptions): Promise<Written> => {
    for (;;) {
      const session = (await core.openSession(openOptions)).id;
      try {
        const reply = await core.execute("kv", "put", { key, value, ephemeral: true }, { ...putOptions, session });
        return { session, version: (reply as { readonly version: number }).version };
      } catch (error) {
        if (!hasCode(error, "SessionExpired")) throw error;
      }
    }
  };

  let written = await write(callOptions, callOptions);
  const rewrite = async (): Promise<void> => {
    await untilLost(core, key, written.session, closing.signal);
    // The put is never abandoned, because `close` needs its version.
    written = await write({ signal: closing.signal, timeoutMs: FOR_EVER }, { timeoutMs: FOR_EVER });
  };
  const removed = keepRunning(core, closing.signal, (error) => errorHandlers.call(error), rewrite)
    .then(() => {
      const { session, version } = written;
      return core.execute("kv", "compareAndSet", { key, version }, { session, timeoutMs: FOR_EVER });
    })
    // The end of the session deletes the key in any case.
    .catch(() => {});

  const close = async (): Promise<void> => {
    closing.abort();
    const done = new AbortController();
    void removed.then(() => done.abort());
    await sleep(core.environment, CLOSE_MS, done.signal);
  };
  return { close, [Symbol.asyncDispose]: close };
}

/**
 * Resolves when the key is missing, or its session is lost. The client learns of a lost session before the cluster ends it,
 * so the key can move to the next session without a gap. Also resolves when the signal aborts or the client closes.
 */
async function untilLost(core: ClientCore, key: string, session: SessionId, signal: AbortSignal): Promise<void> {
  if (core.session?.id !== session) return;
  const ended = firstOf([signal]);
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
