import type { ClientCore } from "../../../kernel/client/contract.ts";
import { LockClient } from "../../../services/locks/client/client.ts";
import { type EndGrantsReply, type GrantsToEnd, LOCK_MACHINE } from "../../../services/locks/machine/messages.ts";
import type { Steal, Stolen } from "./api.ts";
import type { Caller } from "./caller.ts";

const MAX_NAMED = 10;

/** Changes nothing if every grant that the operator saw has ended. */
export async function stealLock(caller: Caller, { name, newestToken, cachedBy, endsDelay }: Steal): Promise<Stolen> {
  caller.require("admin");
  const core = await caller.connect(LOCK_MACHINE);
  const locks = new LockClient(core, { cache: false });
  try {
    if (endsDelay) return { isStolen: await endDelay(core, name, BigInt(newestToken)) };
    if (cachedBy !== undefined) return { isStolen: await stealCached(locks, name, cachedBy) };
    return await stealShown(locks, name, BigInt(newestToken));
  } finally {
    await locks.close();
  }
}

async function stealShown(locks: LockClient, name: string, newestToken: bigint): Promise<Stolen> {
  const holders = async () => (await locks.query({ names: [name], showsKept: true })).held;
  const before = await holders();
  const shown = before.map(({ token }) => token!).filter((token) => token <= newestToken);
  const isStolen = (await locks.steal(name, shown)).length > 0;
  if (!isStolen || before[0]?.mode !== "shared") return { isStolen };
  // The steal has been made, so a failure of this read must not fail the request.
  const after = await holders().catch(() => before);
  const spared = after.filter(({ mode, token }) => mode === "shared" && token! > newestToken);
  const rows = spared.slice(0, MAX_NAMED).map(({ owner, clientId }) => ({ owner, session: clientId }));
  return { isStolen, spared: { total: spared.length, rows } };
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
  return ((await core.execute("locks", "endGrants", input)) as EndGrantsReply).length > 0;
}
