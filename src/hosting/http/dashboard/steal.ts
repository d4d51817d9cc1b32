import type { ClientCore } from "../../../kernel/client/contract.ts";
import { hasCode } from "../../../kernel/protocol/errors.ts";
import { LockClient } from "../../../services/locks/client/client.ts";
import { type EndGrantsReply, type GrantsToEnd, LOCK_MACHINE } from "../../../services/locks/machine/messages.ts";
import { invalidInput } from "../errors.ts";
import type { Steal } from "./api.ts";
import type { Caller } from "./caller.ts";

/** Returns `false`, and changes nothing, if every grant that the operator saw has ended. */
export async function stealLock(caller: Caller, { name, newestToken, cachedBy, endsDelay }: Steal): Promise<boolean> {
  caller.require("admin");
  const core = await caller.connect(LOCK_MACHINE);
  const locks = new LockClient(core, { cache: false });
  try {
    if (endsDelay) return await endDelay(core, name, BigInt(newestToken));
    if (cachedBy !== undefined) return await stealCached(locks, name, cachedBy);
    const { held } = await locks.query({ names: [name], showsKept: true });
    const shown = held.map(({ token }) => token!).filter((token) => token <= BigInt(newestToken));
    return (await locks.steal(name, shown)).length > 0;
  } finally {
    await locks.close();
  }
}

/** The operator saw a client and none of its uses, so the client loses the lock in whichever use it is. */
async function stealCached(locks: LockClient, name: string, session: string): Promise<boolean> {
  const tokens = async (showsKept: boolean): Promise<bigint[]> => {
    const { held } = await locks.query({ names: [name], showsKept });
    return held.filter(({ clientId }) => clientId === session).map(({ token }) => token!);
  };
  if ((await tokens(true)).length === 0) return false;
  // This query makes the client report its uses, or give the lock back if it has none.
  const uses = await tokens(false);
  return uses.length === 0 || (await locks.steal(name, uses)).length > 0;
}

async function endDelay(core: ClientCore, name: string, token: bigint): Promise<boolean> {
  const input: GrantsToEnd = { name, tokens: [token], isLast: true, endsDelay: true };
  try {
    return ((await core.execute("locks", "endGrants", input)) as EndGrantsReply).length > 0;
  } catch (error) {
    if (!hasCode(error, "InvalidInput")) throw error;
    throw invalidInput("a lock delay can be ended only once the cluster has switched to feature level 7");
  }
}
