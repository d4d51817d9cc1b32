/**
 * How long a steal waits for a caching client, and steals by token, for the lock client and the HTTP API.
 * @module
 */
import { sleep } from "../../../kernel/client/aborts.ts";
import type { Environment } from "../../../kernel/protocol/environment.ts";
import { type EndGrantsReply, type GrantsToEnd, MAX_ENDED } from "../machine/messages.ts";
import { STEAL_TIMEOUT_MS } from "../machine/steal-timeout.ts";

/** The shares of a caching client's time to answer. Attempts are counted, so a retry over HTTP repeats them exactly. */
const PAUSES = [0.01, 0.03, 0.06, 0.15, 0.25, 0.5];

/** A caching client gets at most half of the time that a steal has left, so that the steal can still end in time. */
export function cacheWaitMs(timeoutMs: number = Infinity, usedMs: number = 0): number {
  return Math.min(STEAL_TIMEOUT_MS, Math.max(0, timeoutMs - usedMs) / 2);
}

/** `send` executes `endGrants`. Resolves with the tokens of the grants that have ended. */
export async function stealGrants(
  name: string,
  tokens: readonly bigint[],
  send: (input: GrantsToEnd) => Promise<unknown>,
  environment: Environment,
  timeoutMs?: number,
): Promise<bigint[]> {
  const ended: bigint[] = [];
  for (let from = 0, attempts = 0; from < tokens.length;) {
    const input = { name, tokens: tokens.slice(from, from + MAX_ENDED), isLast: attempts === PAUSES.length };
    const reply = (await send(input)) as EndGrantsReply;
    if (reply === "asked") await sleep(environment, Math.round(PAUSES[attempts++]! * cacheWaitMs(timeoutMs)));
    else {
      ended.push(...reply);
      from += MAX_ENDED;
    }
  }
  return ended;
}
