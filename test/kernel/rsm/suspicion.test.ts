// Which nodes are taken for alive.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { start } from "./kit.ts";

test("a restarted primary that only sends requests for views, as with a hung disk, is replaced", () => {
  const world = start(["a", "b", "c"]);
  const from = world.node("a").member;
  world.drop = (sender) => sender === "a";
  world.kill("a");
  world.restart("a");
  for (let ms = 0; ms < 2000; ms += 100) {
    world.run(100);
    for (const id of ["b", "c"]) world.step(id, { type: "message", from, message: { type: "fetch", vid: 1 } });
  }
  assert.is(world.members("b"), "bc");
  assert.ok(world.node("b").core.acceptsRequests);
});

test.run();
