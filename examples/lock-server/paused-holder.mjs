// Takes the lock, and later writes without checking `lock.signal`. A lock alone cannot stop such a holder. It sends its
// token to fencing.mjs when it gets the lock, and again with each write.
import { connectLocks } from "viewstamp/locks";

const locks = await connectLocks({ cluster: process.argv[2], owner: "holder", sessionTtlMs: 1000 });
const { token } = await locks.acquire("ledger");
const sendToken = () => process.send(String(token));
process.on("message", sendToken).on("disconnect", () => process.exit());
sendToken();
