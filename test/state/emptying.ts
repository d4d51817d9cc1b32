// Deletes everything through the machines' own commands. Whatever is then left has leaked.
import { QUEUE_LIMITS } from "../../src/services/jobs/machine/controls.ts";
import { advance, DAY_MS, endSession } from "./calls/primary.ts";
import type { Generator } from "./generator.ts";
import { JOBS, type Replica, same } from "./replica.ts";

const NO_LIMITS = Object.fromEntries(QUEUE_LIMITS.flatMap(([name]) => (name === "onEnd" ? [] : [[name, null]])));

export function checkEmptying(g: Generator, replica: Replica): void {
  const [jobs, kv] = [g.callsOf(JOBS), g.callsOf("kv")];
  const stateOf = (machine: string) => replica.router.find(machine).state;
  g.oddity = 0;
  g.callsOf("outbox").run("inTick", []);
  for (g.session of [...g.sessions]) endSession(g, "expire");
  for (const [lease] of [...stateOf("~system").leases])
    g.callsOf("~system").run("gateway", { type: "leave", subject: "", ticket: lease });
  for (const [name, { queue }] of [...stateOf(JOBS).schedules]) jobs.run("unschedule", { name, queue });
  const queues = [...stateOf(JOBS).queues].map(([name]) => name);
  const repeat = (command: string, states: string[]) => {
    for (let count = 1; count > 0; advance(g, 0)) {
      count = 0;
      for (const queue of queues) for (const state of states) count += jobs.run(command, { queue, state });
    }
  };
  // The jobs of `onEnd` would come after the last cancel.
  if (g.versions[JOBS] >= 7) for (const queue of queues) jobs.run("configure", { queue, onEnd: null });
  // An ended session may give up its jobs only in later ticks, and `cancelAll` passes over running ones.
  advance(g, 0);
  repeat("cancelAll", ["blocked", "delayed", "waiting"]);
  // Only jobs that are being undone are left.
  for (const [, index] of [...stateOf(JOBS).queues])
    for (const { queue, id, extras } of [...index.ids])
      if (extras.undoing) jobs.run("cancel", { queue, id, undo: false });
  for (const queue of queues) {
    jobs.run("resume", queue);
    jobs.run("configure", { queue, ...NO_LIMITS });
    for (const [group] of [...(stateOf(JOBS).queues.get(queue)?.pausedGroups ?? [])])
      jobs.run("resumeGroup", { queue, group });
  }
  // Failed jobs give up their keys in batches, and only then does their retention begin.
  advance(g, 0);
  for (let page = kv.ask("scan", { prefix: "" }); page.entries.length > 0; page = kv.ask("scan", { prefix: "" }))
    kv.run("transact", { writes: page.entries.map(({ key }) => ({ key, delete: true })) });
  advance(g, 101 * 366 * DAY_MS);

  const {
    records,
    queues: left,
    turns,
    failedAttempts,
    finished,
    groups,
    pausedGroupBytes,
    follows,
    bytes,
  } = stateOf(JOBS);
  const locks = stateOf("locks");
  const kept = {
    jobs: [left.size, bytes, records.$live, turns.size, failedAttempts.size, follows],
    tenants: [finished.size, groups.size, pausedGroupBytes],
    locks: [[...locks.snapshot()].length, locks.once.size, locks.flights.size, locks.flights.callers],
    attributes: replica.build.storeOf(stateOf("kv")).attributes.size,
  };
  same(
    kept,
    { jobs: [0, 0, 0, 0, 0, 0], tenants: [0, 0, 0], locks: [0, 0, 0, 0], attributes: 0 },
    () => "the emptied state",
  );
}
