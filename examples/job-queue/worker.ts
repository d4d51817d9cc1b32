/**
 * A worker: `worker.ts NAME CLUSTER`. It waits on a live query, so it sends no polls.
 * @module
 */
import { setTimeout as sleep } from "node:timers/promises";
import { connect, MachineError, ViewstampError } from "viewstamp";
import jobs from "./machine.ts";

process.on("disconnect", () => process.exit());
const [name, cluster = ""] = process.argv.slice(2);
const queue = await connect({ cluster, machine: jobs, sessionTtlMs: 1000 });

function report(event: string, id: number): void {
  if (process.send === undefined) console.log(`${event} job ${id}`);
  else process.send({ event, id });
}

/** Does the oldest waiting job; false if there is none. */
async function doOne(): Promise<boolean> {
  const job = await queue.claim();
  if (job === undefined) return false;
  report("claimed", job.id);
  await sleep(300); // the work
  try {
    await queue.finish({ id: job.id, result: `${job.task.toUpperCase()} by ${name}` });
    report("finished", job.id);
  } catch (error) {
    if (!(error instanceof MachineError) && !isExpiry(error)) throw error;
    report("lost", job.id);
  }
  return true;
}

/** The jobs of an expired session are offered again, and the next command opens a new session. */
function isExpiry(error: unknown): boolean {
  return error instanceof ViewstampError && error.code === "SessionExpired";
}

for await (const _ of queue.offers.live()) {
  for (let hasMore = true; hasMore; ) {
    hasMore = await doOne().catch((error: unknown) => isExpiry(error) || Promise.reject(error));
  }
}
