/**
 * Retries a call during a rolling deploy, until the cluster has switched to the machine version that the call needs.
 * The old code refuses such a call with `WrongMachine`. Each attempt is a separate call, so the client's later commands
 * do not wait for the retries.
 * @module
 */
import type { Environment } from "../protocol/environment.ts";
import { hasCode } from "../protocol/errors.ts";
import { backoffMs } from "../util/backoff.ts";
import { sleep } from "./aborts.ts";
import type { CallOptions, LiveSession } from "./contract.ts";

export type Send = (limits: CallOptions, fail: (error: unknown) => void) => void;

interface Client {
  readonly environment: Environment;
  readonly timeoutMs: number;
  peekSession(): LiveSession | undefined;
}

const FIRST_WAIT_MS = 50;
/** The backoff grows to this, because each attempt of a command takes a log entry. */
const MAX_WAIT_MS = 500;

export function sendUntilSwitch(
  client: Client,
  options: CallOptions,
  reject: (error: unknown) => void,
  send: Send,
): void {
  const { environment } = client;
  const { signal, timeoutMs = client.timeoutMs } = options;
  const endsAt = environment.now() + timeoutMs;
  let tries = 0;
  const fail = (error: unknown): void => {
    const waitMs = backoffMs(FIRST_WAIT_MS, tries++, { maxMs: MAX_WAIT_MS });
    const leftMs = endsAt - environment.now() - waitMs;
    // An attempt too close to the deadline would turn this clear refusal into a timeout with an unknown outcome.
    if (!hasCode(error, "WrongMachine") || leftMs < waitMs) return reject(error);
    const session = client.peekSession()?.id;
    void sleep(environment, waitMs, signal).then(() => {
      // The call is not retried in a new session, because it may rely on something that the old session held.
      if (session !== undefined && session !== client.peekSession()?.id) reject(error);
      else send({ ...options, timeoutMs: leftMs }, fail);
    });
  };
  send(options, fail);
}
