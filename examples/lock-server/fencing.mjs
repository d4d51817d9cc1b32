// A lock holder is paused until its session expires, and a second client takes the lock and writes. The first holder
// then resumes and writes too. A fence rejects that late write.
import { fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";
import { memoryStorage, startReplica } from "viewstamp/kernel";
import { connectLocks, fence, locks } from "viewstamp/locks";
import { webSocket } from "viewstamp/transports/websocket";

const guard = fence();
const ledger = [];

function write(entry, token) {
  try {
    guard.check("ledger", token);
    ledger.push(entry);
    console.log(`the fence accepts "${entry}" with token ${token}`);
  } catch (error) {
    if (error.code !== "Fenced") throw error;
    console.log(`the fence rejects "${entry}" with token ${token}`);
  }
}

const cluster = { a: "ws://127.0.0.1:0" };
const node = await startReplica({ id: "a", cluster, machine: locks, transport: webSocket(), storage: memoryStorage() });
const next = await connectLocks({ cluster: node.url, owner: "next" });
const holder = fork(fileURLToPath(new URL("paused-holder.mjs", import.meta.url)), [node.url]);

/** The token in the holder's next message. */
async function holdersToken() {
  const [token] = await once(holder, "message", { signal: AbortSignal.timeout(60_000) });
  return BigInt(token);
}

try {
  write("opening balance", await holdersToken());
  console.log("the holder is paused, and its session expires after one second");
  holder.kill("SIGSTOP");
  holder.send("write"); // The holder reads this message when it resumes.
  await next.request("ledger", (lock) => write("a payment", lock.token));
  console.log("the holder resumes, and writes without checking that it still holds the lock");
  holder.kill("SIGCONT");
  write("a stale balance", await holdersToken());
  console.log(`the ledger has: ${ledger.join(", ")}`);
} finally {
  holder.kill("SIGKILL");
  await next.close();
  await node.stop();
}
