/**
 * A lock holder is paused until its session expires, and a second client takes the lock and writes. The first holder then
 * resumes and writes too. A fence rejects that late write.
 *
 *     node --import tsx examples/fencing/main.ts
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { memoryStorage, startReplica, ViewstampError } from "viewstamp";
import { connectLocks, fence, locks } from "viewstamp/locks";
import { webSocket } from "viewstamp/transports/websocket";
import { Child } from "../../test/harness/child.ts";
import { freePorts } from "../../test/harness/ports.ts";
import { within } from "../../test/harness/within.ts";
import { getRuntime } from "../../test/runtimes.ts";

const started = performance.now();
function tell(text: string): void {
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
      tell(`the fence rejects "${entry}": ${error.message}`);
      return "refused";
    }
    throw error;
  }
  fenced.push(entry);
  tell(`the fence accepts "${entry}" with token ${token}`);
  return "written";
}

const [a, b, c] = await freePorts(3);
const cluster = { a: `ws://127.0.0.1:${a}`, b: `ws://127.0.0.1:${b}`, c: `ws://127.0.0.1:${c}` };
const replicas = await Promise.all(
  Object.keys(cluster).map((id) =>
    startReplica({ id, cluster, machine: locks, storage: memoryStorage(), transport: webSocket() }),
  ),
);
const urls = Object.values(cluster);
const holder = new Child("holder", getRuntime("node"), fileURLToPath(new URL("holder.ts", import.meta.url)), urls);
const next = await connectLocks({ cluster: urls, owner: "next" });

async function said(event: string): Promise<bigint> {
  const fact = await within(
    60_000,
    `the holder reports "${event}"`,
    holder.waitFor((fact) => fact.event === event),
  );
  return BigInt(fact["token"] as string);
}

try {
  const first = await said("held");
  tell(`the first client holds the lock with token ${first}`);
  write("opening balance", first);
  tell(`the first client is paused with SIGSTOP; its session expires after one second`);
  holder.signal("SIGSTOP");
  // The holder reads this line when it resumes.
  holder.say({ event: "write" });
  await using second = await next.acquire("ledger", { timeoutMs: 60_000 });
  tell(`the second client gets the lock with token ${second.token}`);
  write("a payment", second.token);
  tell("the first client resumes and writes without checking that it still holds the lock");
  holder.signal("SIGCONT");
  const outcome = write("a stale balance", await said("write"));
  const isRight = outcome === "refused" && second.token > first && fenced.at(-1) === "a payment";
  tell(`the last entry is "${fenced.at(-1)}"; without the fence it is "${open.at(-1)}"`);
  tell(isRight ? "ok: the fence stopped the late write" : "FAIL: the fence did not stop the late write");
  process.exitCode = isRight ? 0 : 1;
} finally {
  holder.signal("SIGKILL");
  await next.close();
  await Promise.all(replicas.map((replica) => replica.stop()));
}
