// Version 2 of the jobs machine and feature level 3 are released. Their nodes run beside today's, so both must compute
// the same bytes. The log has steps, limits, commits and `ctx.addJob`.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine } from "../../../mod.ts";
import { viewstampJobs } from "../../../src/entry/jobs.ts";
import { kv } from "../../../src/entry/kv.ts";
import { locks } from "../../../src/entry/locks.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { decodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { loadArchive } from "../../compat/archive.ts";
import { sample } from "../../harness/seeds.ts";
import { execute, restore } from "./version-log.ts";

const VERSIONS = { kv: 2, locks: 2, reminders: 1, viewstampJobs: 2, "~system": 3 };

/** The machines that wrote the log, at the versions of 0.4.0. */
function recordedMachines() {
  // The state counts the calls that returned, so a snapshot shows where `addJob` threw.
  const addJobs = (state, { queue, count, bytes, options, throws }, ctx) => {
    for (let n = 0; n < count; n++, state.added++) ctx.addJob(queue, "x".repeat(bytes), options);
    if (throws) throw new Error("on purpose");
    return state.added;
  };
  const reminders = defineMachine({
    name: "reminders",
    version: 1,
    queues: ["b", "bulk"],
    init: () => ({ added: 0, due: [] }),
    commands: {
      now: command(v.any(), addJobs),
      evenAtQuota: command(v.any(), addJobs, { grows: false }),
      inTick: command(v.any(), (state, batch) => state.due.push(batch)),
    },
    calendarDeadline: (state) => (state.due.length > 0 ? 1 : undefined),
    tick: (state, ctx) => {
      for (const batch of state.due.splice(0)) addJobs(state, batch, ctx);
    },
  });
  const machine = replicated(withSystem([kv, locks, reminders, viewstampJobs]));
  machine.begin(Object.entries(VERSIONS).map(([name, version]) => ({ name, version })));
  return machine;
}

test("a log of 0.4.0 gives the same replies, notices and snapshots, also across restarts", () => {
  const machine = recordedMachines();
  const log = loadArchive(new URL("version-2-log.br", import.meta.url));
  for (const [index, entry] of log.slice(0, sample(1500, Infinity)).entries()) {
    const call = entry.body ? (decodeValue(entry.body) as string[]).slice(0, 2).join(".") : entry.kind;
    const { digest } = execute(machine, entry, index + 1);
    // Queries are in no real log, and no client asks this version.
    if (entry.kind !== "query") assert.is(digest, entry.digest, `entry ${index + 1}, ${call}`);
    if (entry.kind === "snapshot") restore(machine);
  }
});

test.run();
