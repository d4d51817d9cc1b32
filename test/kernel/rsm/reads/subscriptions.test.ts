// The primary's table of subscriptions by itself: slices, pacing and what it keeps.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeCall } from "../../../../src/kernel/protocol/calls.ts";
import { fingerprintOf } from "../../../../src/kernel/protocol/fingerprint.ts";
import { CORE_DEFAULTS } from "../../../../src/kernel/protocol/options.ts";
import { Subscriptions } from "../../../../src/kernel/rsm/reads/subscriptions.ts";
import { SliceScheduler } from "../../../../src/kernel/rsm/scheduler.ts";

const SLICE = 16;

/** Every query's result is `value`. It names the prefix "a", and `changed` is what the machine reports. */
function primary(options = {}) {
  const self = { value: 0, changed: undefined, runs: 0, scans: 0, sent: [], now: 0, goesOn: false };
  const machine = {
    query: () => {
      self.runs++;
      return Uint8Array.of(self.value);
    },
    access: () => ({ needs: [{ name: "a", isPrefix: true }] }),
    readIndex: () => undefined,
    costs: { watchCounts: () => undefined },
    changedNames: () => {
      self.scans++;
      return self.changed;
    },
  };
  const state = {
    machine,
    applied: { seqno: 1 },
    get appliedSeqno() {
      return this.applied.seqno;
    },
  };
  const table = new Subscriptions({
    state,
    options: { ...CORE_DEFAULTS, ...options },
    slowQueries: { run: machine.query },
    output: { answer: (_client, message) => self.sent.push(message) },
    scheduler: Object.assign(new SliceScheduler({ sliceEntries: SLICE, sliceSessions: 1 }, undefined), {
      requestContinue: () => void (self.goesOn = true),
    }),
  });
  const step = () => {
    self.goesOn = false;
    table.advance(self.now, () => 0);
  };
  const settle = () => {
    do step();
    while (self.goesOn);
  };
  const message = (xid, input) => ({ xid, known: fingerprintOf(Uint8Array.of(0)), body: encodeCall("m", "q", input) });
  const subscribe = (xid, input = xid) => table.confirmed(table.add(1, message(xid, input)), self.now);
  const write = () => void state.applied.seqno++;
  return Object.assign(self, { table, step, settle, message, subscribe, write });
}

test("a step runs and answers no more than a slice", () => {
  for (const isEqual of [false, true]) {
    const one = primary();
    for (let xid = 0; xid < 100; xid++) one.subscribe(xid, isEqual ? 0 : xid);
    one.settle();
    Object.assign(one, { value: 1, runs: 0 });
    one.write();
    one.step();
    assert.equal([one.runs + one.sent.length, one.goesOn], [SLICE, true]);
    one.settle();
    assert.equal([one.runs, one.sent.length, one.table.gauge.value], [isEqual ? 1 : 100, 100, 0]);
  }
});

test("queries that may have changed run in spaced passes, and the last change is not lost", () => {
  const one = primary();
  for (let xid = 0; xid < 1000; xid++) one.subscribe(xid);
  one.settle();
  one.runs = 0;
  for (; one.now < 1000; one.now++) {
    one.write();
    one.settle();
  }
  assert.ok(one.runs <= 7000, `${one.runs} runs for 1000 writes in a second`);
  one.value = 1;
  one.write();
  assert.equal(one.table.unchanged(1), [], "progress is not reported ahead of a pass");
  one.now += 1000;
  one.settle();
  assert.is(one.sent.length, 1000);
});

test("progress stops at a change, and the answer says until when the result was unchanged", () => {
  const one = primary();
  one.subscribe(7);
  assert.equal(one.table.unchanged(1), []);
  one.settle();
  one.changed = ["b"];
  one.write();
  assert.equal(one.table.unchanged(1), [7]);
  Object.assign(one, { value: 1, changed: ["a/1"] });
  one.write();
  assert.equal(one.table.unchanged(1), []);
  one.settle();
  assert.equal(
    one.sent.map(({ at, unchangedAt }) => [at, unchangedAt]),
    [[3, 2]],
  );
});

test("once the last subscriber has gone, writes cost nothing", () => {
  const one = primary();
  one.subscribe(1);
  one.settle();
  one.table.clientGone(1);
  one.now += 1000;
  one.settle();
  Object.assign(one, { runs: 0, scans: 0 });
  one.write();
  one.settle();
  assert.equal([one.runs, one.scans, one.sent], [0, 0, []]);
});

test("the inputs of subscriptions are bounded in bytes", () => {
  const one = primary({ maxPendingBytes: 1000 });
  one.subscribe(1, "x".repeat(900));
  assert.match(one.table.refusal(one.message(2, "y".repeat(900))), "maxPendingBytes");
  one.table.withdraw(1, 1);
  assert.is(one.table.refusal(one.message(2, "y".repeat(900))), undefined);
});

test.run();
