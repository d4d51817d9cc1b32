/**
 * Commits as a load, on the real clients. Each job increments a counter under a lock, which others steal, and adds a
 * receipt.
 * @module
 */

import { MachineError, ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { SYSTEM_MACHINE } from "../../../../src/kernel/protocol/machine-versions.ts";
import { COMMIT_CALL } from "../../../../src/services/commit/calls.ts";
import { commit } from "../../../../src/services/commit/client.ts";
import type { Commit } from "../../../../src/services/jobs/client/commit-types.ts";
import type { JobCounts, WorkReply } from "../../../../src/services/jobs/machine/calls.ts";
import type { KvVersioned } from "../../../../src/services/kv/machine.ts";
import { LockClient } from "../../../../src/services/locks/client/client.ts";
import type { AskState, ClientProcess, Violated } from "../../../../src/testing/simulator/workload/contract.ts";
import { JOBS_MACHINE } from "../rules/jobs.ts";
import type { LoadFactory } from "./load.ts";
import { lockClients } from "./locks/load.ts";

const QUEUE = "transfers";
const RECEIPTS = "receipts";
const COUNTER = "committed/counter";
const ROUNDS_PER_CLIENT = 5;
/** The session's one jobs client belongs to the job load, so this load takes its jobs under a number of its own. */
const WORKER = 998;

export const commitLoad: LoadFactory = ({ plan, violated }) => {
  if (!plan.hasJobs) return undefined;
  const rounds = new Map<number, number>();
  const lane = async (client: ClientProcess): Promise<void> => {
    const locks = lockClients.get(client.core) ?? new LockClient(client.core, {});
    for (let round = rounds.get(client.number) ?? 0; round < ROUNDS_PER_CLIENT; round++) {
      rounds.set(client.number, round + 1);
      await client.sleep(client.random.pick([0, 0, 50, 800]));
      await runJob(client, locks, `${client.number}.${round}`).catch(ignoreRefusal);
    }
  };
  return { extraMs: 20_000, begin: (client) => [lane(client)], judge: (ask) => judge(ask, violated) };
};

async function runJob({ core, random, sleep }: ClientProcess, locks: LockClient, id: string): Promise<void> {
  await commit(core, { jobs: [{ queue: QUEUE, data: id, id, attempts: 100 }] });
  const { id: session } = await core.openSession();
  const work = { queue: QUEUE, worker: WORKER, outcomes: [], take: 1, running: [] };
  const [job] = ((await core.execute(JOBS_MACHINE, "work", work, { session })) as WorkReply).jobs;
  if (job === undefined) return;
  const attempt = { session, outcome: { queue: QUEUE, id: job.id, token: job.token, result: job.token } };
  const receipt = { queue: RECEIPTS, data: undefined, id: job.id };

  const lock = await locks.acquire(COUNTER, { steal: random.chance(0.3) });
  try {
    const found = (await core.ask("kv", "get", COUNTER)) as KvVersioned | undefined;
    await sleep(random.pick([0, 0, 5, 100]));
    const increment: Commit = {
      holding: [lock],
      writes: [{ key: COUNTER, value: `${Number(found?.value ?? 0) + 1}` }],
      jobs: [receipt],
      release: random.chance(0.7),
    };
    if (random.chance(0.3)) await commit(core, { ...increment, checks: [{ key: COUNTER, version: 1 }] }, {}, attempt);
    await commit(core, increment, {}, attempt);
  } finally {
    await lock.release();
  }
  // The real client refuses a lock that it knows to be over, so the cluster's refusal needs a call of its own.
  const writes = [{ key: "committed/stale", value: id }];
  const holding = [{ name: COUNTER, session, token: lock.token, release: false }];
  const stale = random.pick([
    { holding, writes },
    { outcome: attempt.outcome, writes },
  ]);
  await core.execute(SYSTEM_MACHINE, COMMIT_CALL, stale);
}

/** Only the lock protects the counter, so a former holder's commit loses an increment. */
function judge(ask: AskState, violated: Violated): void {
  const counter = Number((ask("kv", "get", COUNTER) as KvVersioned | undefined)?.value ?? 0);
  if (counter === 0) return;
  const { waiting } = ask(JOBS_MACHINE, "counts", RECEIPTS) as JobCounts;
  if (counter !== waiting) violated(counter < waiting ? 33 : 34, `${waiting} jobs have counted to ${counter}`);
}

function ignoreRefusal(error: unknown): void {
  if (!(error instanceof ViewstampError || error instanceof MachineError)) throw error;
}
