// What an operator asks of the membership, and is refused.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ServerMessage } from "../../../src/kernel/protocol/client-messages.ts";
import { answer, answers, loseNode, start } from "./kit.ts";

test("no node is added with an id or an address that is in use", () => {
  const world = start(["a", "b", "c"]);
  const add = (id: string, url: string): ServerMessage | undefined => {
    world.client("a", { type: "change", xid: 1, action: "add", id, url });
    world.run(300);
    return world.node("a").answers.at(-1);
  };
  const textOf = (one: ServerMessage | undefined): string => (one?.type === "declined" ? one.text : `${one?.type}`);
  assert.match(textOf(add("b", "memory://else")), "b belongs to the cluster already, at memory://b");
  assert.match(textOf(add("d", "memory://b")), "memory://b is the address of b");
  assert.is(textOf(add("b", "memory://b")), "changed", "said again, it is done");
});

test("a change is refused as busy while another may still be decided", () => {
  const world = start(["a", "b", "c"]);
  // The others fail as soon as they have promised.
  let areLost = false;
  world.drop = (_from, _to, { type }) => {
    areLost ||= type === "accept";
    return areLost;
  };
  world.client("a", { type: "change", xid: 1, action: "remove", id: "c", url: "" });
  world.run(20);
  for (const id of ["b", "c"]) world.kill(id);
  world.run(3000);
  world.client("a", { type: "change", xid: 2, action: "lift", id: "c", url: "" });
  world.run(5);
  assert.is(answers(world, "a", "changed").length, 0);
  assert.is(answer(world, "a", "declined").code, "BUSY");
  world.drop = () => false;
  for (const id of ["b", "c"]) world.restart(id);
  world.until(
    "c is removed after all",
    () => world.members("a") === "ab" && world.node("a").core.acceptsRequests,
    9000,
  );
  world.client("a", { type: "change", xid: 3, action: "lift", id: "c", url: "" });
  world.until("c is back", () => world.members("a") === "abc", 9000);
});

test("a change is decided even if another node has abandoned a proposal", () => {
  const world = start(["a", "b", "c"]);
  world.run(500);
  let isFaulty = true;
  let isDuel = false;
  world.drop = (from, to, { type }) => {
    if (!isFaulty) return false;
    // The primary stands still, and what b has proposed waits for it.
    if (from === "b" && type === "accept") return to !== "a";
    if (from === "a" || to === "a") return true;
    isDuel ||= from === "c" && type === "prepare";
    return isDuel && from === "b" && type === "promise";
  };
  world.until("b gives up for c", () => isDuel && world.node("b").core.config.campaigns.current === undefined, 3000);
  isFaulty = false;
  world.run(5000);
  assert.is(world.node("a").core.view?.vid, 1);
  // An operator's command asks the primary again and again, whichever node that is by then.
  const isDone = (): boolean => ["a", "b", "c"].some((id) => answers(world, id, "changed").length > 0);
  for (let xid = 1; !isDone() && xid < 20; xid++) {
    const { primary } = world.node("a").core.view!;
    world.client(primary, { type: "change", xid, action: "add", id: "d", url: "memory://d" });
    world.run(200);
  }
  assert.ok(isDone());
});

test("a node is not removed if its vote is needed because other disks hang undetected", () => {
  const world = start(["a", "b", "c", "d", "e"]);
  world.run(1000);
  for (const id of ["d", "e"]) world.node(id).writtenAt = 1e9;
  world.run(3000);
  world.client("a", { type: "change", xid: 1, action: "remove", id: "b", url: "" });
  world.run(3000);
  assert.equal(world.node("a").core.view?.barred, []);
  const isServed = (): boolean => answers(world, "a", "opened").length > 0;
  for (let xid = 2; !isServed() && xid < 20; xid++) {
    world.client("a", { type: "open", xid, ttlMs: 60_000 });
    world.run(500);
  }
  assert.ok(isServed(), "it goes on without them");
});

test("a node can be removed while other acceptors are still catching up", () => {
  const world = start(["a", "b", "c", "d", "e"]);
  loseNode(world, "e", "a", "abcd");
  loseNode(world, "d", "a", "abc");
  world.drop = (from, _to, { type }) => "cde".includes(from) && type === "join";
  for (const id of ["d", "e"]) world.restart(id);
  world.run(1000);
  loseNode(world, "c", "a", "ab");
  world.restart("c");
  world.run(3000);
  // Its promise comes before those of d and e.
  world.client("a", { type: "change", xid: 1, action: "remove", id: "c", url: "" });
  world.run(3000);
  assert.is(answers(world, "a", "changed").length, 1);
});

test("a node that was started alone adds no node before it has the whole list", () => {
  const world = start(["a"]);
  world.client("a", { type: "change", xid: 1, action: "add", id: "b", url: "memory://b" });
  world.run(100);
  assert.match(answer(world, "a", "declined").text, "restart it with the full list");
});

test.run();
