// Version 1 of the jobs machine is released. Its nodes run beside today's, so both must compute the same bytes.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewstampJobs } from "../../../src/entry/jobs.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { decodeNotice, decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { loadArchive } from "../../compat/archive.ts";
import { sample } from "../../harness/seeds.ts";
import type { Loose } from "./support.ts";
import { execute, restore } from "./version-log.ts";

const log: Loose[] = loadArchive(new URL("version-1-log.br", import.meta.url)).slice(0, sample(1000, Infinity));

function replay(atSnapshot?: (machine) => void) {
  const machine = replicated(viewstampJobs);
  machine.begin([{ name: "viewstampJobs", version: 1 }]);
  for (const [index, entry] of log.entries()) {
    const { digest } = execute(machine, entry, index + 1);
    // Queries are in no real log, and no client asks this version.
    if (entry.kind !== "query") assert.is(digest, entry.digest, `entry ${index + 1}, a ${entry.kind}`);
    if (entry.kind === "snapshot") atSnapshot?.(machine);
  }
  return machine;
}

test("a log of 0.3.0 gives the same replies, notices and snapshots, also across restarts", () => {
  replay(restore);
});

test("the upgrade keeps every job and schedule, and makes the workers call", () => {
  const machine = replay();
  const { date } = log.at(-1);
  const ask = (name, input?): Loose =>
    decodeReply(execute(machine, { kind: "query", body: encodeCall("viewstampJobs", name, input), date }, 0).reply);
  const contents = () => [ask("list", { queue: "a", limit: 1024 }), ask("list", { queue: "b" }), ask("schedules")];
  const before = contents();
  assert.ok(before[0].value.jobs.length > 10);
  assert.ok(machine.upgrade([{ name: "viewstampJobs", version: 2 }]));
  restore(machine);
  assert.equal(contents(), before);
  const [first] = machine.tick(
    { now: 0, calendarOffset: date, viewstamp: { vid: 1, seqno: log.length + 1 } },
    { kind: "due" },
  );
  assert.equal(decodeNotice(first.body).value, { type: "resync" });
});

test.run();
