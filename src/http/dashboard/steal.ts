/**
 * Takes a lock from its holder and releases it, as `viewstamp steal` does. The node connects as a client with the caller's
 * credential, so the primary checks the right too.
 * @module
 */
import { startCore } from "../../client/core.ts";
import { LockClient } from "../../locks/client/client.ts";
import { LOCK_MACHINE } from "../../locks/machine/messages.ts";
import type { Steal } from "./api.ts";
import type { Caller } from "./caller.ts";

const STEP_MS = 5000;

/** Returns `false`, and changes nothing, if the session that the operator saw no longer holds the lock. */
export async function stealLock(caller: Caller, { name, session }: Steal): Promise<boolean> {
  caller.require("admin");
  const { node, credential } = caller;
  const { transport, environment } = node;
  const { acceptors } = (await caller.inspect()).status;
  const cluster = [...new Set([node.advertised(), ...acceptors.map(({ url }) => url)])];
  const core = startCore({ cluster, credential, transport, environment, machines: [LOCK_MACHINE], timeoutMs: STEP_MS });
  const locks = new LockClient(core, { owner: "viewstamp dashboard", cache: false });
  try {
    // Opened first, to keep the time between the check and the steal short.
    await core.openSession();
    const { held } = await locks.query({ names: [name], showsKept: true, timeoutMs: STEP_MS });
    if (!held.some(({ clientId, permits }) => clientId === session && permits === undefined)) return false;
    await locks.request(name, { steal: true, timeoutMs: STEP_MS }, () => {});
    return true;
  } finally {
    await locks.close();
  }
}
