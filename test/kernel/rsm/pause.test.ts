import { test } from "uvu";
import * as assert from "uvu/assert";
import type { CoreEvent } from "../../../src/kernel/rsm/events.ts";
import { open, request, start } from "./kit.ts";

test("a pause of the whole host makes no node suspect another", () => {
  const world = start(["a", "b", "c"]);
  open(world, "a");
  const vid = world.node("a").core.view?.vid;
  world.now += 60_000;
  world.run(3000);
  assert.is(world.node("a").core.view?.vid, vid);
  assert.ok(world.node("a").core.acceptsRequests);
  for (const { happened } of world.nodes.values()) assert.not(happened.some(({ event }) => event === "suspected"));
});

test("a pause of the whole host does not end a session", () => {
  const world = start(["a", "b", "c"]);
  const session = open(world, "a", 1000);
  world.now += 60_000;
  world.run(500);
  assert.ok(world.node("a").core.state.sessions.get(session) !== undefined);
  world.run(1000);
  assert.is(world.node("a").core.state.sessions.get(session), undefined);
});

test("a backup that was paused does not hold its own pause against its primary", () => {
  const world = start(["a", "b", "c"]);
  const held: CoreEvent[] = [];
  world.intercept = (id, event) => {
    if (id === "c" && event.type !== "tick") held.push(event);
    return id === "c";
  };
  world.until("a and b go on", () => world.members("a") === "ab" && world.node("a").core.acceptsRequests);
  world.run(2000);
  world.intercept = () => false;
  world.step("c", { type: "tick" });
  for (const event of held) world.step("c", event);
  world.until("c is back", () => world.members("a") === "abc" && world.members("c") === "abc", 3000);
  assert.not(world.node("c").happened.some(({ event }) => event === "suspected"));
});

test("replicated time advances while the primary pauses repeatedly", () => {
  const world = start(["a", "b", "c"]);
  open(world, "a");
  const { state } = world.node("a").core;
  const [began, from] = [world.now, state.time];
  for (let stall = 0; stall < 20; stall++) {
    world.now += 300;
    world.run(200);
  }
  open(world, "a");
  assert.ok(state.time - from >= 10_000, `${state.time - from} ms`);
  assert.ok(state.time - from <= world.now - began + 1, "and no faster than the clock");
});

test("replicated time advances while idle and across failovers, and is never ahead of the clock", () => {
  const world = start(["a", "b", "c"]);
  open(world, "a");
  const began = world.now - world.node("a").core.state.time;
  world.run(100_000);
  world.kill("a");
  world.until("b leads", () => world.node("b").core.acceptsRequests);
  open(world, "b");
  const { time } = world.node("b").core.state;
  assert.ok(time >= 100_000, `${time} ms`);
  assert.ok(time <= world.now - began + 1, `${time} of ${world.now - began} ms`);
});

test("replicated time between two entries never exceeds the elapsed time, whatever a node received before", () => {
  const world = start(["a", "b", "c"]);
  open(world, "a");
  world.run(10_000);
  // a forgets the ten seconds, which no entry tells of; b has been told of them.
  world.kill("a");
  world.restart("a");
  world.until("a leads again", () => world.node("a").core.acceptsRequests, 5000);
  open(world, "a");
  const { time } = world.node("a").core.state;
  const stampedAt = world.now;
  world.kill("a");
  world.until("b leads", () => world.node("b").core.acceptsRequests, 5000);
  open(world, "b");
  const passed = world.node("b").core.state.time - time;
  assert.ok(passed <= world.now - stampedAt + 50, `${passed} of ${world.now - stampedAt} ms`);
});

test("while a machine has a deadline, a restart of all nodes loses little replicated time", () => {
  const ids = ["a", "b", "c"];
  const world = start(ids);
  request(world, "a", open(world, "a"), 1, "wait");
  world.run(25 * 60_000);
  for (const id of ids) world.kill(id);
  for (const id of ids) world.restart(id);
  world.until("a node leads", () => ids.some((id) => world.node(id).core.acceptsRequests));
  const kinds = world.node("a").disk.entries.map(({ kind }) => kind);
  assert.equal(kinds.slice(2), ["end", "tick", "tick"]);
  assert.ok(world.node("a").core.state.time >= 20 * 60_000);
});

test.run();
