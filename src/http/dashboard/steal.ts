import { LockClient } from "../../locks/client/client.ts";
import { LOCK_MACHINE } from "../../locks/machine/messages.ts";
import type { Steal } from "./api.ts";
import type { Caller } from "./caller.ts";

/** Returns `false`, and changes nothing, if every grant that the operator saw has ended. */
export async function stealLock(caller: Caller, { name, newestToken }: Steal): Promise<boolean> {
  caller.require("admin");
  const core = await caller.connect(LOCK_MACHINE);
  const locks = new LockClient(core, { cache: false });
  try {
    const { held } = await locks.query({ names: [name], showsKept: true });
    const shown = held.map(({ token }) => token!).filter((token) => token <= BigInt(newestToken));
    return (await locks.steal(name, shown)).length > 0;
  } finally {
    await locks.close();
  }
}
