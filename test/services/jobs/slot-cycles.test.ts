// The law of steps that await children: `onError` is told exactly if the jobs can never go on, and no limit gives way.
import * as assert from "uvu/assert";
import { standingOf } from "../../../src/services/jobs/client/describing.ts";
import { test } from "../../harness/virtual-time.ts";
import { rule } from "./journal-support.ts";
import { gate } from "./support.ts";

const OPTIONS = { handlerWaitMs: 0 };
/** How the parent waits. `slow` resolves after the worker has had time for several checks. */
const WAITS = {
  inStep: (job, child) => job.step("turn", async () => await child),
  inCombinator: (job, child) => job.step("turn", () => Promise.all([child])),
  inNestedStep: (job, child) => job.step("outer", () => job.step("turn", () => child.then(String))),
  outside: (_, child) => child,
  besideSlowStep: (job, child, slow) => Promise.all([job.step("turn", () => slow), child]),
  inLostRace: (job, child, slow) =>
    job.step("turn", () => Promise.race([child, job.step("fast", () => 0)]).then(() => slow)),
};
const CHILDREN = {
  own: ["q", "leaf", {}],
  withoutGroup: ["q", "leaf", { group: null }],
  otherQueue: ["r", "leaf", {}],
  grandchild: ["r", "middle", {}],
};

for (const limit of ["groupConcurrency", "concurrency", "worker"])
  for (const [parents, slots] of [
    [1, 1],
    [1, 2],
    [2, 2],
  ])
    for (const [wait, waitFor] of Object.entries(WAITS))
      for (const [kind, child] of Object.entries(CHILDREN)) {
        // The ways to wait differ only in the worker, so one shape of the slots suffices for most.
        if (wait !== "inStep" && (slots > 1 || kind !== "own")) continue;
        const sharesSlots = kind !== "otherQueue" && (kind !== "withoutGroup" || limit !== "groupConcurrency");
        const isCycle = sharesSlots && parents === slots && ["inStep", "inCombinator", "inNestedStep"].includes(wait);
        const title = `${parents} of ${slots} slots of ${limit}, ${wait}, ${kind}: ${isCycle ? "is reported" : "ends"}`;
        rule(
          title,
          async ({ app, errors }) => {
            if (limit !== "worker") await app.jobs.configure("q", { [limit]: slots });
            const slow = gate();
            const handler = (job) => {
              if (job.data === "parent") return waitFor(job, job.child("search", ...child), slow);
              return job.data === "middle" ? job.child("leaf", "q", "leaf") : job.step("leaf", () => slow);
            };
            const added = await app.jobs.addMany("q", Array(parents).fill({ data: "parent", group: "acme" }));
            const onError = (error, job) => errors.push({ id: job.id, message: error.message });
            app.jobs.work("q", handler, { concurrency: limit === "worker" ? slots : 8, onError });
            app.jobs.work("r", handler, { concurrency: 8, onError });
            await app.advance(40_000);
            slow.open();
            await app.advance(200_000);
            const ids = added.map(({ id }) => id);
            const stateOf = async (id) => (await app.jobs.get("q", id)).state;
            assert.equal(await Promise.all(ids.map(stateOf)), Array(parents).fill(isCycle ? "running" : "done"));
            assert.equal(errors.map(({ id }) => id).sort(), isCycle ? ids : []);
            const { jobs } = await app.jobs.list("q", { state: "waiting" });
            assert.equal(jobs.map(({ heldByAncestor }) => heldByAncestor).sort(), isCycle ? ids : []);
            for (const { message } of errors)
              assert.match(message, /"(turn|outer)" awaits the child "search".*outside the step/);
            for (const job of jobs) assert.match(standingOf(job).reason, /its ancestor.*outside the step/);
            for (const id of ids) await app.jobs.cancel("q", id);
          },
          OPTIONS,
        );
      }

rule(
  "a child that waits for the slot of a slow job without children is in no cycle",
  async ({ app, errors }) => {
    await app.jobs.configure("q", { groupConcurrency: 2 });
    const slow = gate();
    const handler = (job) => (job.data === "parent" ? WAITS.inStep(job, job.child("search", "q", "leaf")) : slow);
    for (const data of ["slow", "parent"]) await app.jobs.add("q", data, { group: "acme" });
    app.jobs.work("q", handler, { concurrency: 8, onError: (error) => errors.push(error) });
    await app.advance(40_000);
    const [{ heldBy, heldByAncestor }] = (await app.jobs.list("q", { state: "waiting" })).jobs;
    slow.open();
    await app.advance(1000);
    assert.equal([heldBy, heldByAncestor, errors], ["groupConcurrency", undefined, []]);
    assert.is((await app.jobs.counts("q")).done, 3);
  },
  OPTIONS,
);

test.run();
