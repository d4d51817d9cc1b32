/**
 * In a browser, lets one request for each lock wait at the cluster, and queues the others locally.
 *
 * All tabs share six connections to a host. If waiters took them all, the holder could neither renew nor release. The
 * queue is the browser's own, so the client still keeps no state. Exclusion does not depend on it.
 * @module
 */
import type { Settings } from "./send.ts";

interface Browser {
  readonly isSecureContext?: boolean;
  readonly navigator?: {
    readonly locks?: { request(name: string, options: object, callback: () => unknown): Promise<unknown> };
  };
}

/**
 * Resolves to the function that admits the next local request, or to `undefined` if there is no queue or the wait for
 * it has ended.
 */
export function enterLocalQueue(
  { urls, environment }: Settings,
  name: string,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<(() => void) | undefined> | undefined {
  const { isSecureContext, navigator } = globalThis as Browser;
  const locks = isSecureContext === true ? navigator?.locks : undefined;
  if (locks === undefined) return undefined;
  const wait = new AbortController();
  const giveUp = (): void => wait.abort();
  const timer = environment.setTimer(timeoutMs, giveUp);
  signal?.addEventListener("abort", giveUp);
  return new Promise<(() => void) | undefined>((resolve) => {
    const granted = (): Promise<void> => new Promise((end) => resolve(end));
    locks.request(`viewstamp ${urls} ${name}`, { signal: wait.signal }, granted).catch(() => resolve(undefined));
  }).finally(() => {
    timer.cancel();
    signal?.removeEventListener("abort", giveUp);
  });
}
