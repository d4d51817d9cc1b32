/**
 * A lock holder is paused until its session expires, and a second client takes the lock and writes. The first holder
 * then resumes and writes too. A fence rejects that late write.
 * @module
 */

import { fork } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { fileURLToPath } from "node:url";
import { memoryStorage, startReplica, ViewstampError } from "viewstamp";
import { connectLocks, fence, locks } from "viewstamp/locks";

const started = performance.now();
function log(text: string): void {
  console.log(`${String(Math.round(performance.now() - started)).padStart(6)} ms  ${text}`);
}

/** Two ledgers for the same entries: one with a fence and one without. */
const guard = fence();
const fenced: string[] = [];
const open: string[] = [];

function write(entry: string, token: bigint): "written" | "refused" {
  open.push(entry);
  try {
    guard.check("ledger", token);
  } catch (error) {
    if (error instanceof ViewstampError && error.code === "Fenced") {
      log(`the fence rejects "${entry}": ${error.message}`);
      return "refused";
    }
    throw error;
  }
  fenced.push(entry);
  log(`the fence accepts "${entry}" with token ${token}`);
  return "written";
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

const [a, b, c] = await Promise.all([freePort(), freePort(), freePort()]);
const cluster = { a: `ws://127.0.0.1:${a}`, b: `ws://127.0.0.1:${b}`, c: `ws://127.0.0.1:${c}` };
const replicas = await Promise.all(
  Object.keys(cluster).map((id) => startReplica({ id, cluster, machine: locks, storage: memoryStorage() })),
);
const urls = Object.values(cluster);
const holder = fork(fileURLToPath(new URL("holder.ts", import.meta.url)), urls);
const next = await connectLocks({ cluster: urls, owner: "next", lazy: true });

/** The token in the holder's next message. */
async function holdersToken(): Promise<bigint> {
  const [token] = await once(holder, "message", { signal: AbortSignal.timeout(60_000) });
  return BigInt(token);
}

try {
  const first = await holdersToken();
  log(`the first client holds the lock with token ${first}`);
  write("opening balance", first);
  log(`the first client is paused with SIGSTOP; its session expires after one second`);
  holder.kill("SIGSTOP");
  // The holder reads this message when it resumes.
  holder.send("write");
  await using second = await next.acquire("ledger", { timeoutMs: 60_000 });
  log(`the second client gets the lock with token ${second.token}`);
  write("a payment", second.token);
  log("the first client resumes and writes without checking that it still holds the lock");
  holder.kill("SIGCONT");
  const outcome = write("a stale balance", await holdersToken());
  const isRight = outcome === "refused" && second.token > first && fenced.at(-1) === "a payment";
  log(`the last entry is "${fenced.at(-1)}"; without the fence it is "${open.at(-1)}"`);
  log(isRight ? "ok: the fence stopped the late write" : "FAIL: the fence did not stop the late write");
  process.exitCode = isRight ? 0 : 1;
} finally {
  holder.kill("SIGKILL");
  await next.close();
  await Promise.all(replicas.map((replica) => replica.stop()));
}
