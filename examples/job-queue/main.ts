/**
 * Runs three nodes and two workers. One worker is paused in the middle of a job, and then the primary is killed. Every job
 * still gets exactly one result.
 *
 *     node --import tsx examples/job-queue/main.ts
 *
 * @module
 */
import { fileURLToPath } from "node:url";
import { connect } from "viewstamp";
import { Child } from "../../test/harness/child.ts";
import { freePorts } from "../../test/harness/ports.ts";
import { commandFor } from "../../test/harness/program.ts";
import { within } from "../../test/harness/within.ts";
import { getRuntime } from "../../test/runtimes.ts";
import jobs from "./machine.ts";

const LIMIT_MS = 60_000;

const [a, b, c] = await freePorts(3);
const cluster = { a: `ws://127.0.0.1:${a}`, b: `ws://127.0.0.1:${b}`, c: `ws://127.0.0.1:${c}` };
const node = getRuntime("node");
const pathOf = (file: string): string => fileURLToPath(new URL(file, import.meta.url));

// Node 20 cannot load TypeScript, so the nodes get the machine compiled.
const machineFile = commandFor(node, pathOf("machine.ts")).at(-1) ?? "";
const list = Object.entries(cluster).map((one) => one.join("="));
const flags = ["--cluster", list.join(), "--memory", "--machine", machineFile, "--json", "--with-parent"];
const nodes = Object.keys(cluster).map(
  (id) => new Child(id, node, pathOf("../../src/cli/main.ts"), ["serve", "--id", id, ...flags]),
);
const workers: Child[] = [];

/** The node that has activated the newest view. */
function primary(): Child | undefined {
  const activated = ({ facts }: Child): number =>
    Number(facts.findLast(({ event }) => event === "active")?.["vid"] ?? 0);
  return nodes.toSorted((one, other) => activated(other) - activated(one))[0];
}

function startWorker(name: string): Child {
  const worker = new Child(name, node, pathOf("worker.ts"), [name, ...Object.values(cluster)]);
  workers.push(worker);
  return worker;
}

await within(
  LIMIT_MS,
  "the cluster starts",
  Promise.any(nodes.map((one) => one.waitFor(({ event }) => event === "active"))),
);
const queue = await connect({ cluster, machine: jobs });

async function reported(child: Child, event: string): Promise<void> {
  await within(
    LIMIT_MS,
    `${child.name} reports "${event}"`,
    child.waitFor((fact) => fact.event === event),
  );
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
  ann.signal("SIGSTOP");
  console.log(`ann claims job ${first} and is paused with SIGSTOP; her session expires after one second`);
  startWorker("bob");
  const taken = await resultOf(first);
  ann.signal("SIGCONT");
  await reported(ann, "lost");
  console.log("ann resumes, and her late result is refused");

  const tasks = ["encode", "index", "mail", "archive", "bill", "print"];
  const ids = await Promise.all(tasks.map((task) => queue.submit(task)));
  const killed = primary();
  killed?.signal("SIGKILL");
  console.log(`${tasks.length} more jobs are submitted, and the primary, node ${killed?.name}, is killed`);
  const results = await Promise.all(ids.map(resultOf));

  const finished = workers.flatMap(({ facts }) => facts.filter(({ event }) => event === "finished"));
  const isRight =
    taken === "RESIZE by bob" &&
    (await queue.result(first)) === taken &&
    results.every((result, index) => result.startsWith(`${tasks[index]?.toUpperCase()} by `)) &&
    new Set(finished.map((fact) => fact["id"])).size === finished.length &&
    workers.every(({ ended }) => !ended);
  console.log(isRight ? "ok: every job has exactly one result" : "FAIL: a result is wrong, or a worker has died");
  process.exitCode = isRight ? 0 : 1;
} finally {
  for (const worker of workers) worker.signal("SIGKILL");
  await queue.close();
  for (const one of nodes) one.signal("SIGKILL");
}
