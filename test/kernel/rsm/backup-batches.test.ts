// A backup executes committed entries in batches.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bytes, open, request, start } from "./kit.ts";

function streamed(count) {
  const world = start(["a", "b", "c"]);
  const session = open(world, "a");
  world.run(200);
  world.drop = (_from, _to, { type }) => type === "heartbeat";
  const lag = () => world.node("a").core.applied - world.node("b").core.applied;
  for (let number = 1; number <= count; number++) {
    request(world, "a", session, number);
    world.run(10);
    assert.ok(lag() <= 16);
  }
  assert.ok(lag() > 1);
  return { world, lag };
}

test("a backup is at most one batch behind, and a heartbeat ends the wait", () => {
  const { world, lag } = streamed(22);
  world.drop = () => false;
  world.run(150);
  assert.is(lag(), 0);
});

test("a local read first executes every entry that the backup knows to be committed", () => {
  const { world, lag } = streamed(8);
  world.client("b", { type: "query", xid: 9, consistency: "local", body: bytes("q") });
  assert.is(lag(), 1);
});

test.run();
