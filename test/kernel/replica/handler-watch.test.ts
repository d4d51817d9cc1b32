// Every kind of a machine's work is timed, and named if it blocks for half of `suspectMs`.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { defineMachine } from "../../../src/kernel/machine/definitions/define.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { CORE_DEFAULTS } from "../../../src/kernel/protocol/options.ts";
import { HandlerWatch } from "../../../src/kernel/replica/handler-watch.ts";

function runEverything(slowPart: string, ms: number) {
  let now = 0;
  const run = (part: string) => {
    if (part === slowPart) now += ms;
    return {};
  };
  const parts = {
    name: "shop",
    init: () => ({}),
    commands: {},
    sessionEnded: () => void run("sessionEnded"),
    gauges: () => run('hook "gauges"') && [],
    notices: () => run('hook "notices"') && [],
    changedNames: () => run('hook "changedNames"') && [],
    deadline: () => void run('hook "deadline"'),
    tick: () => {},
    *snapshot() {
      yield run("snapshot, first slice");
      yield run("snapshot, later slice");
    },
    restore: () => ({ chunk: () => void run("restore, a slice"), finish: () => run("restore, the end") }),
  };
  const previous = defineMachine({ ...parts, version: 1 });
  const machine = replicated(defineMachine({ ...parts, version: 2, previous, migrate: () => run("migrate") }));
  const warnings: string[] = [];
  const environment = { now: () => now, afterIteration: (call) => call() };
  const watch = new HandlerWatch(environment, CORE_DEFAULTS, (text) => warnings.push(text), ["shop"]);
  machine.costs.timeWith(watch);
  machine.begin([{ name: "shop", version: 1 }]);
  machine.upgrade([{ name: "shop", version: 2 }]);
  machine.endSession("1.1", false, { now: 0, viewstamp: { vid: 1, seqno: 2 } });
  machine.report();
  machine.outstanding("1.1");
  machine.changedNames("shop", 0);
  machine.nextDeadline();
  const restoration = machine.restore();
  for (const chunk of { [Symbol.iterator]: () => machine.snapshot() }) restoration.chunk(chunk);
  restoration.finish();
  return { warnings, problem: watch.problem };
}

for (const part of [
  "sessionEnded",
  "migrate",
  ...["gauges", "notices", "changedNames", "deadline"].map((name) => `hook "${name}"`),
  "snapshot, first slice",
  "snapshot, later slice",
  "restore, a slice",
  "restore, the end",
]) {
  test(`a pause in ${part} is reported once`, () => {
    const { warnings, problem } = runEverything(part, 250);
    assert.match(problem, `${part.split(",")[0]} of machine "shop" blocked this node for 250 ms (suspectMs is 500): `);
    assert.equal(warnings, [problem]);
    assert.equal(runEverything(part, 249), { warnings: [], problem: "" });
  });
}

test("a pause in built-in code is blamed on the host, and a built-in migration is no problem", () => {
  const problemOf = (own, name, work) => {
    let now = 0;
    const environment = { now: () => now, afterIteration() {} };
    const watch = new HandlerWatch(environment, CORE_DEFAULTS, () => {}, [own]);
    watch.time(name, work, () => (now += 300));
    return watch.problem;
  };
  for (const name of ["kv", "viewstampJobs", "~system"]) {
    for (const work of ["command", "query", "tick", "snapshot"])
      assert.match(problemOf("shop", name, work), "more CPU");
    assert.is(problemOf("shop", name, "migrate"), "");
  }
  // A user's extension has the name of the built-in machine.
  assert.match(problemOf("kv", "kv", "command"), "split the work");
  assert.match(problemOf("kv", "kv", "migrate"), "convert their rows");
});

test.run();
