// A write that waits for a prefix delete ends as it would have ended in the session.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ClientCore, SessionChange } from "../../../src/kernel/client/contract.ts";
import { Holds } from "../../../src/kernel/client/session/holds.ts";
import { asOneDeletion } from "../../../src/services/kv/client/prefix-order.ts";
import { rejection } from "../../harness/rejection.ts";

/** A core with a delete of `a/` under way, which lasts until `endDeletion`. */
function deleting() {
  const sent: string[] = [];
  const timers = new Set<() => void>();
  const batch = Promise.withResolvers<void>();
  let onSession: (change: SessionChange) => void;
  const setTimer = (_ms: number, fire: () => void) => {
    timers.add(fire);
    return { cancel: () => timers.delete(fire) };
  };
  const send = async (input) => (typeof input === "string" ? batch.promise : sent.push(input.key));
  const core = {
    holds: new Holds(),
    environment: { now: () => 0, setTimer },
    onSession: (handler) => (onSession = handler),
    execute: (machine, command, input, options = {}) => core.defer!(machine, command, input, options) ?? send(input),
  } as unknown as ClientCore;
  const deletion = asOneDeletion(core, (mark) => core.execute("kv", "deletePrefix", "a/", mark(undefined)));
  const endDeletion = () => {
    batch.resolve();
    return deletion;
  };
  const put = (key: string, options?) => core.execute("kv", "put", { key, value: "" }, options);
  const loseSession = () => onSession({ type: "lost", id: "s" as never, reason: "it expired" });
  return { holds: core.holds!, sent, timers, put, loseSession, endDeletion };
}

test("a write that was made under a lock does not outlive its session", async () => {
  const { holds, sent, put, loseSession, endDeletion } = deleting();
  holds.begin();
  const guarded = rejection(put("a/guarded"), "SessionExpired");
  holds.end();
  const free = put("a/free");
  loseSession();
  await Promise.all([guarded, free, endDeletion()]);
  assert.equal(sent, ["a/free"]);
});

test("a write that times out is never sent, and frees the commands behind it", async () => {
  const { sent, timers, put, endDeletion } = deleting();
  const calls = [rejection(put("a/late", { timeoutMs: 5 }), "Timeout"), put("b")];
  assert.equal(sent, []);
  for (const fire of timers) fire();
  await Promise.all(calls);
  await endDeletion();
  assert.equal([sent, timers.size], [["b"], 0]);
});

test.run();
