/**
 * Takes the lock and later writes without checking `lock.signal`. A lock alone cannot stop such a holder. It sends its
 * token to `main.ts` when it gets the lock, and again with each write.
 * @module
 */
import { connectLocks } from "viewstamp/locks";

const locks = await connectLocks({ cluster: process.argv.slice(2), owner: "holder", sessionTtlMs: 1000 });
const { token } = await locks.acquire("ledger");
const sendToken = (): unknown => process.send?.(String(token));
process.on("message", sendToken).on("disconnect", () => process.exit());
sendToken();
