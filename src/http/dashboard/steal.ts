import { LockClient } from "../../locks/client/client.ts";
import { LOCK_MACHINE } from "../../locks/machine/messages.ts";
import type { Steal } from "./api.ts";
import { CALL_TIMEOUT_MS, type Caller } from "./caller.ts";

/** Returns `false`, and changes nothing, if the session that the operator saw no longer holds the lock. */
export async function stealLock(caller: Caller, { name, session }: Steal): Promise<boolean> {
  caller.require("admin");
  const core = await caller.connect(LOCK_MACHINE);
  const locks = new LockClient(core, { owner: "viewstamp dashboard", cache: false });
  try {
    // Opened first, to keep the time between the check and the steal short.
    await core.openSession();
    const { held } = await locks.query({ names: [name], showsKept: true, timeoutMs: CALL_TIMEOUT_MS });
    if (!held.some(({ clientId, permits }) => clientId === session && permits === undefined)) return false;
    await locks.request(name, { steal: true, timeoutMs: CALL_TIMEOUT_MS }, () => {});
    return true;
  } finally {
    await locks.close();
  }
}
