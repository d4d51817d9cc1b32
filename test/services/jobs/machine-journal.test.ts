// The `journal` command, on the machine alone.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseInFull, parseInput } from "../../../src/kernel/machine/checks/input.ts";
import { historyNameOf } from "../../../src/services/jobs/machine/journal/notes.ts";
import { schemaOf } from "../../../src/services/jobs/machine/schemas.ts";
import { done, Replica } from "./support.ts";

const NEW = { host: "h", level: 3 };

/** A running job "j" with these records. */
function begun(...batches: object[][]) {
  const replica = new Replica();
  replica.add("j");
  const { id, token } = replica.work("1.1", 1, [], NEW).jobs[0];
  const write = (records) => replica.run("journal", { queue: "q", id, token, from: 0, records });
  const report = (outcome) => replica.work("1.1", 0, [{ id, token, ok: false, ...outcome }], NEW);
  batches.forEach(write);
  return { replica, write, report };
}

const child = (name: string, options = {}) => ({ kind: "child", name, job: { queue: "q", id: name, ...options } });

test("a refused batch changes nothing", () => {
  const { replica, write } = begun([{ kind: "step", name: "a" }]);
  const before = replica.snapshot();
  for (const records of [
    [child("b"), child("a")],
    [child("b"), child("b")],
    [child("b"), child("c", { queue: "other" })],
    [child("b"), child("c", { data: "x".repeat(140_000) })],
  ])
    assert.throws(() => write(records));
  assert.equal(replica.snapshot(), before);
});

test("a job is not suspended if a wait has ended while the report was on its way", () => {
  const { replica, report } = begun(["a", "b"].map((name) => ({ kind: "wait", name })));
  replica.run("send", { queue: "q", id: "j", name: "a" });
  report({ next: { type: "suspend", seen: 2, isUnsure: false } });
  assert.is(replica.stateOf("j"), "waiting");
});

test("a restored replica forgets the same failure, and ends the same waits in the same order", () => {
  const { replica, report } = begun(
    [
      { kind: "step", name: "s", error: "no" },
      { kind: "sleep", name: "z", waitMs: 500 },
    ],
    [child("c")],
  );
  report({ forgets: [0, 1, 99] });
  const [original, restored] = [replica, replica.restored()].map((one) => {
    one.work("1.1", 0, [done(one.work("1.1", 1, [], NEW).jobs[0])], NEW);
    one.advance(1000);
    const { records } = one.work("1.1", 1, [], NEW).jobs[0].journal;
    assert.equal(
      records.map(({ name, state }) => `${name} ${state}`),
      ["z open", "c open", "c done", `${historyNameOf("s")} done`, "z done"],
    );
    return one.snapshot();
  });
  assert.equal(restored, original);
});

test("a session that ends with a parent and its child's last attempt keeps the child's failure", () => {
  const { replica } = begun([child("c", { attempts: 1 })]);
  replica.work("1.1", 1, [], NEW);
  replica.endSession("1.1");
  assert.is(replica.ask("get", { queue: "q", id: "j" }).timeline[0].state, "failed");
});

test("the shortcuts accept only what their schemas accept", () => {
  const [queue, id, token, maxBytes] = ["q", "j", 1n, 100];
  const steps = { queue, id, token, from: 0, records: [{ name: "s", kind: "step", ms: 1, value: 1 }], maxBytes };
  const outcomes = [{ id, token, ok: true, result: 1 }];
  const texts = ["", "a\0", "sleep", ...[65, 129, 257, 513, 700].map((length) => "x".repeat(length))];
  const values = [undefined, null, ...texts, -1, 0, 0.5, 1e9, 1e16, 1n, [], [null], {}, new Map(), new Uint8Array(1)];
  function variantsOf(value) {
    if (Array.isArray(value))
      return [...values, Array(1001).fill(value[0]), ...variantsOf(value[0]).map((item) => [value[0], item])];
    if (typeof value !== "object") return values;
    const fields = Object.entries(value);
    return [
      ...values,
      ...fields.map((_, at) => Object.fromEntries(fields.toSpliced(at, 1))),
      ...[...fields, ["extra"]].flatMap(([name, old]) => variantsOf(old).map((one) => ({ ...value, [name]: one }))),
    ];
  }
  for (const [schema, input] of [
    [schemaOf("journal", 3), steps],
    [schemaOf("journal", 4), steps],
    [schemaOf("add", 4), { queue, data: 1 }],
    [schemaOf("addMany", 2), { queue, jobs: [{ data: 1 }] }],
    [schemaOf("follow", 1), { queue, ids: [id], maxBytes }],
    [schemaOf("work", 4), { queue, worker: 0, outcomes, take: 1, maxBytes, host: "h", level: 4 }],
  ]) {
    assert.is(parseInput(schema, input).value, input);
    for (const each of variantsOf(input)) assert.equal(parseInput(schema, each), parseInFull(schema, each));
  }
});

test.run();
