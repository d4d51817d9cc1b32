// Random calls of every kind. The indexes and the account of memory must follow from the rows alone.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { nextJob, roomOf } from "../../src/jobs/machine/workers/starting.ts";
import { act, QUEUES, SESSIONS } from "./generated-calls.ts";
import { type Loose, Replica } from "./support.ts";

const accountOf = ({ state }: Replica) => [state.bytes, state.follows, ...Object.values(state.ledger)];
const observed = (replica: Replica) => [
  replica.notices.splice(0),
  replica.snapshot(),
  replica.deadline,
  accountOf(replica),
  replica.ask("queues"),
];

function checkWaking({ state, date }: Replica, what: string) {
  for (const [, queue] of state.queues as Loose) {
    const canStart = roomOf(queue, date) > 0 && [...queue.workers.idle].some(([, idle]) => nextJob(state, queue, idle));
    if (canStart) assert.ok(queue.workers.woken.size > 0, `no worker is woken in ${what}`);
  }
}

function deleteEverything(replica: Replica) {
  for (const session of SESSIONS) replica.endSession(session);
  for (const { name, queue } of replica.ask("schedules").items) replica.run("unschedule", { name, queue });
  for (const queue of QUEUES) {
    for (const state of ["blocked", "waiting", "delayed"]) replica.run("cancelAll", { queue, state });
    replica.run("resume", queue);
    replica.run("configure", {
      queue,
      concurrency: null,
      groupConcurrency: null,
      rate: null,
      maxWaiting: null,
      retention: null,
    });
  }
  replica.advance(15 * 86_400_000);
}

test("a replica restored before any step does the same as one that never stopped, and nothing leaks", () => {
  for (let run = 0; run < Number(process.argv[2] ?? 12); run++) {
    const replica = new Replica();
    for (let seed = 1000 * run; seed < 1000 * run + 250; seed++) {
      const restored = replica.restored();
      assert.equal([act(restored, seed), observed(restored)], [act(replica, seed), observed(replica)], `step ${seed}`);
      checkWaking(replica, `step ${seed}`);
    }
    deleteEverything(replica);
    assert.equal([accountOf(replica).filter(Boolean), replica.deadline, replica.snapshot().length], [[], undefined, 1]);
  }
});

test.run();
