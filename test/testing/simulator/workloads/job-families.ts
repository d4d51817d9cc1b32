/**
 * Trees of jobs, on the real jobs client. Parents and children share a queue and its workers, a child sends its parent
 * a message, and some children fail. The result of each tree is known in advance.
 * @module
 */

import { hasCode } from "../../../../src/kernel/protocol/errors.ts";
import { PermanentError } from "../../../../src/services/jobs/client/failures.ts";
import type { JobRun } from "../../../../src/services/jobs/client/work-types.ts";
import type { ClientProcess } from "../../../../src/testing/simulator/workload/contract.ts";
import type { Random } from "../../../../src/testing/simulator/world/random.ts";
import { insist, jobClientOf, withPlainStack } from "./jobs.ts";
import type { LoadFactory } from "./load.ts";

/** A leaf is worth its number, and fails if that is 0. */
type Tree = number | readonly Tree[];

interface Task {
  readonly tree: Tree;
  readonly depth: number;
  /** The job that waits for a message from this one. */
  readonly tells?: { readonly queue: string; readonly id: string } | undefined;
}

const ROOT_QUEUE = "roots";
const QUEUES = [ROOT_QUEUE, "branches", "leaves"];
const OPTIONS = { attempts: 1000, backoffMs: 0 };
/** In earlier versions, children in their parent's queue corrupt the machine. */
const FIRST_VERSION_WITH_ONE_QUEUE = 4;

export const jobFamilyLoad: LoadFactory = ({ plan, random, violated, jobModel }) => {
  if (!plan.hasJobs) return undefined;
  const wantsOneQueue = random.chance(0.75);
  const tree = treeOf(random, random.pick([1, 2]));
  let answered = 0;

  async function lane(client: ClientProcess): Promise<void> {
    const jobs = jobClientOf(client);
    const own = client.random.fork("families");

    async function handle(queue: string, job: JobRun): Promise<number> {
      const { tree, depth, tells } = job.data as Task;
      if (tells !== undefined)
        await job.step("tell", () => insist(client, () => jobs.send(tells.queue, tells.id, "begun", job.id)));
      if (tree === 0) throw new PermanentError("planned");
      if (typeof tree === "number")
        return job.step("work", () => client.sleep(own.pick([0, 20, 400])).then(() => tree));
      const to = await job.step("choose", () =>
        wantsOneQueue && jobModel.version >= FIRST_VERSION_WITH_ONE_QUEUE ? queue : QUEUES[depth + 1]!,
      );
      const child = (tree: Tree, index: number) => {
        const task: Task = { tree, depth: depth + 1, tells: index === 0 ? { queue, id: job.id } : undefined };
        return job
          .child(`child ${index}`, to, task, { ...OPTIONS, id: `${job.id}.${index}` })
          .catch((error) => (hasCode(error, "JobFailed") ? 0 : Promise.reject(error)));
      };
      const [sender, ...sums] = await Promise.all([job.waitFor("begun"), ...tree.map(child)]);
      if (sender !== `${job.id}.0`) violated(38, `${job.id} gets the message ${sender}`);
      return sumOf(sums as number[]);
    }

    const workers = QUEUES.map((queue) =>
      jobs.work(queue, (job) => handle(queue, job).catch(withPlainStack), {
        concurrency: own.pick([1, 4]),
        onError() {},
      }),
    );
    const id = `tree ${client.number}`;
    await client.sleep(own.pick([0, 500, 2000]));
    await insist(client, () => jobs.add(ROOT_QUEUE, { tree, depth: 0 }, { ...OPTIONS, id }));
    const result = await insist(client, () =>
      jobs
        .result(ROOT_QUEUE, id)
        .catch((error) => (hasCode(error, "JobFailed", "JobNotFound") ? error : Promise.reject(error))),
    );
    if (result !== sumOf(tree)) violated(38, `${id} gives ${result}, not ${sumOf(tree)}`);
    answered++;
    await Promise.all(workers.map((worker) => worker.close()));
  }

  return {
    extraMs: 30_000,
    begin: (client) => [lane(client)],
    get answered() {
      return answered;
    },
  };
};

function treeOf(random: Random, levels: number): Tree {
  if (levels === 0) return random.integer(0, 5);
  return Array.from({ length: random.integer(1, 3) }, () => treeOf(random, random.integer(0, levels - 1)));
}

function sumOf(tree: Tree): number {
  return typeof tree === "number" ? tree : tree.reduce<number>((sum, branch) => sum + sumOf(branch), 0);
}
