/**
 * Steals by token, for the lock client and the HTTP API.
 * @module
 */
import { sleep } from "../../../kernel/client/aborts.ts";
import type { Environment } from "../../../kernel/protocol/environment.ts";
import { type EndGrantsReply, type GrantsToEnd, MAX_ENDED } from "../machine/messages.ts";

/** A caching client gets a second to answer. Attempts are counted, so a retry over HTTP repeats them exactly. */
const PAUSES_MS = [10, 30, 60, 150, 250, 500];

/** `send` executes `endGrants`. Resolves with the tokens of the grants that have ended. */
export async function stealGrants(
  name: string,
  tokens: readonly bigint[],
  send: (input: GrantsToEnd) => Promise<unknown>,
  environment: Environment,
): Promise<bigint[]> {
  const ended: bigint[] = [];
  for (let from = 0, attempts = 0; from < tokens.length;) {
    const pauseMs = PAUSES_MS[attempts];
    const input = { name, tokens: tokens.slice(from, from + MAX_ENDED), isLast: pauseMs === undefined };
    const reply = (await send(input)) as EndGrantsReply;
    if (reply === "asked") await sleep(environment, PAUSES_MS[attempts++]!);
    else {
      ended.push(...reply);
      from += MAX_ENDED;
    }
  }
  return ended;
}
