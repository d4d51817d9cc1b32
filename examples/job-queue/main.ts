/**
 * Runs three nodes and two workers. One worker is paused in the middle of a job, and then the primary is killed. Every job
 * still gets exactly one result.
 * @module
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { fileURLToPath } from "node:url";
import { connect } from "viewstamp";
import jobs from "./machine.ts";

const LIMIT_MS = 60_000;

async function freePort(): Promise<number> {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  return port;
}

const ids = ["a", "b", "c"];
const ports = await Promise.all(ids.map(freePort));
const cluster = ids.map((id, index) => `${id}=ws://127.0.0.1:${ports[index]}`).join(",");
const start = (file: string, ...args: string[]): ChildProcess =>
  fork(fileURLToPath(new URL(file, import.meta.url)), args);
const nodes = new Map(ids.map((id) => [id, start("node.ts", id, cluster)]));
const workers: ChildProcess[] = [];
/** The jobs whose results the cluster has accepted from a worker. */
const finished: number[] = [];
const queue = await connect({ cluster, machine: jobs, lazy: true, timeoutMs: LIMIT_MS });

function startWorker(name: string): ChildProcess {
  const worker = start("worker.ts", name, cluster);
  worker.on("message", ({ event, id }: { event: string; id: number }) => {
    if (event === "finished") finished.push(id);
    worker.emit(event);
  });
  workers.push(worker);
  return worker;
}

async function reported(worker: ChildProcess, event: string): Promise<void> {
  await once(worker, event, { signal: AbortSignal.timeout(LIMIT_MS) });
}

async function resultOf(id: number): Promise<string> {
  for await (const result of queue.result.live(id, { signal: AbortSignal.timeout(LIMIT_MS) })) {
    if (result === undefined) continue;
    console.log(`job ${id}: ${result}`);
    return result;
  }
  throw new Error(`job ${id} has no result after ${LIMIT_MS} ms`);
}

try {
  const first = await queue.submit("resize");
  const ann = startWorker("ann");
  await reported(ann, "claimed");
  ann.kill("SIGSTOP");
  console.log(`ann claims job ${first} and is paused with SIGSTOP; her session expires after one second`);
  startWorker("bob");
  const taken = await resultOf(first);
  ann.kill("SIGCONT");
  await reported(ann, "lost");
  console.log("ann resumes, and her late result is refused");

  const tasks = ["encode", "index", "mail", "archive", "bill", "print"];
  const submitted = await Promise.all(tasks.map((task) => queue.submit(task)));
  const { primary } = (await (await fetch(`http://127.0.0.1:${ports[0]}/status`)).json()) as { primary: string };
  nodes.get(primary)?.kill("SIGKILL");
  console.log(`${tasks.length} more jobs are submitted, and the primary, node ${primary}, is killed`);
  const results = await Promise.all(submitted.map(resultOf));

  const isRight =
    taken === "RESIZE by bob" &&
    (await queue.result(first)) === taken &&
    results.every((result, index) => result.startsWith(`${tasks[index]?.toUpperCase()} by `)) &&
    new Set(finished).size === finished.length &&
    workers.every(({ exitCode }) => exitCode === null);
  console.log(isRight ? "ok: every job has exactly one result" : "FAIL: a result is wrong, or a worker has died");
  process.exitCode = isRight ? 0 : 1;
} finally {
  for (const worker of workers) worker.kill("SIGKILL");
  await queue.close();
  for (const one of nodes.values()) one.kill("SIGKILL");
}
