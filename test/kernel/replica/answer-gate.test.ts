import { test } from "uvu";
import * as assert from "uvu/assert";
import { AnswerGate } from "../../../src/kernel/replica/answer-gate.ts";

function rig() {
  const gate = new AnswerGate();
  const sent: number[] = [];
  const answer = (number: number) => gate.hold(() => void sent.push(number));
  return { sent, answer, record: (isAwaited = true) => gate.until(isAwaited, () => {}) };
}

test("an answer waits for the awaited record before it, and for no other", () => {
  const { sent, answer, record } = rig();
  record(false);
  answer(1);
  const first = record();
  answer(2);
  const second = record();
  answer(3);
  assert.equal(sent, [1]);
  first(undefined);
  answer(4);
  assert.equal(sent, [1, 2]);
  second(new Error("the disk is full"));
  answer(5);
  assert.equal(sent, [1, 2, 3, 4, 5]);
});

test("a later record releases the answers of one that the storage has skipped", () => {
  const { sent, answer, record } = rig();
  record();
  answer(1);
  record(false)(undefined);
  assert.equal(sent, [1]);
});

test("a write that hangs holds a bounded number of answers", () => {
  const { sent, answer, record } = rig();
  record();
  for (let number = 0; number < 30_000; number++) answer(number);
  assert.is(sent.length, 30_000);
});

test.run();
