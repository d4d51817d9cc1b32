/**
 * Clusters with enough healthy nodes in which a view once could not be made.
 * @module
 */
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { CoreCluster } from "./core-cluster.ts";
import { answers, loseNode, open, request, start } from "./kit.ts";

for (const minCopies of [2, 3]) {
  test(`a node that was started once with the wrong data is a member again with its own; ${minCopies} copies`, () => {
    const world = start(["a", "b", "c"], { minCopies });
    open(world, "a");
    const own = world.node("b");
    world.kill("b");
    world.run(300);
    world.wipe("b", "wrong");
    const isMember = (wanted: string): boolean => {
      const { view, acceptsRequests } = world.node("a").core;
      return acceptsRequests && view?.members.some(({ incarnation }) => incarnation === wanted) === true;
    };
    world.until("the wrong data is part of it", () => isMember("wrong"), 10_000);
    world.kill("b");
    world.run(100);
    world.nodes.set("b", own);
    world.restart("b");
    world.until("its own data is", () => isMember(own.member.incarnation), 10_000);
  });
}

test("a node that an operator adds replaces a dead one when the cluster is stuck without it", () => {
  const world = start(["a", "b", "c"]);
  loseNode(world, "c", "a", "ab");
  // It votes, and cannot be caught up.
  world.drop = (from, _to, { type }) => from === "c" && type === "join";
  world.restart("c");
  world.run(1000);
  world.kill("b");
  world.run(1000);
  world.client("a", { type: "change", xid: 9, action: "add", id: "d", url: "memory://d" });
  world.until("it is added", () => answers(world, "a", "changed").length === 1, 5000);
  world.add("d");
  world.until("it is a member", () => world.members("a") === "ad" && world.node("a").core.acceptsRequests, 10_000);
  assert.is(answers(world, "a", "declined").length, 0);
});

test("a primary that no node can dial is replaced, even right after all have restarted", () => {
  const world = start(["a", "b", "c"]);
  open(world, "a");
  for (const id of ["a", "b", "c"]) world.kill(id);
  world.intercept = (id, event) =>
    (event.type === "linkUp" && event.peer.id === "a") || (event.type === "inboundUp" && id === "a");
  world.drop = (_from, to) => to === "a";
  for (const id of ["a", "b", "c"]) world.restart(id);
  world.until("the others serve", () => world.members("b") === "bc" && world.node("b").core.acceptsRequests, 5000);
});

test("a node that has lost its disk votes before it has caught up, so another may then lose its disk", () => {
  const world = start(["a", "b", "c"]);
  open(world, "a", 600_000);
  loseNode(world, "c", "a", "ab");
  // It cannot be caught up yet.
  world.drop = (from, to, { type }) => from === "c" && to === "a" && type === "invoked";
  world.wipe("c", "c2");
  const counts = (): boolean =>
    world.node("a").core.view?.acceptors.some(({ incarnation }) => incarnation === "c2") === true;
  world.until("it counts", counts, 10_000);
  assert.is(world.members("a"), "ab");
  const { vid } = world.node("a").core.view!;
  world.run(10_000);
  assert.is(world.node("a").core.view!.vid, vid, "once");
  world.kill("b");
  world.run(100);
  world.wipe("b", "b2");
  world.drop = () => false;
  world.until("all are members", () => world.members("a") === "abc" && world.node("a").core.acceptsRequests, 20_000);
});

test("a node that dies for good soon after it came back without its data is forgotten, too", () => {
  const world = start(["a", "b", "c", "d"], { forgetAfterMs: 3000 });
  open(world, "a");
  loseNode(world, "d", "a", "abc");
  world.drop = (from, to, { type }) => from === "d" && to === "a" && type === "invoked";
  world.wipe("d", "d2");
  world.run(1000);
  world.kill("d");
  world.until("it counts no more", () => world.node("a").core.view!.acceptors.length === 3, 10_000);
  loseNode(world, "c", "a", "ab");
});

test("a node that keeps crashing before it has caught up causes few view changes", () => {
  const world = start(["a", "b", "c"]);
  open(world, "a");
  loseNode(world, "c", "a", "ab");
  world.drop = (from, to, { type }) => from === "c" && to === "a" && type === "invoked";
  const { vid } = world.node("a").core.view!;
  for (let life = 2; life < 17; life++) {
    world.wipe("c", `c${life}`);
    world.run(3900);
    world.kill("c");
    world.run(100);
  }
  assert.is(world.node("a").core.view!.vid - vid, 1);
  assert.is(world.node("a").core.state.sessions.size, 0, "the session of a dead client has ended");
});

test("a failed member leaves the view before an operator's change that it would block", () => {
  const world = start(["a", "b", "c"]);
  const session = open(world, "a", 600_000);
  world.drop = (from, _to, { type }) => from === "c" && ["promise", "accepted", "invoked"].includes(type);
  request(world, "a", session, 1);
  world.run(50);
  world.client("a", { type: "change", xid: 5, action: "remove", id: "b", url: "" });
  world.until("they go on", () => world.members("a") === "ab" && world.node("a").core.acceptsRequests, 2000);
  world.client("a", { type: "change", xid: 6, action: "remove", id: "b", url: "" });
  world.run(50);
  const [first, second] = answers(world, "a", "declined");
  assert.equal([first?.code, second?.code, world.members("a")], ["BUSY", "BUSY", "ab"]);
  assert.match(second?.text ?? "", "waiting for c to rejoin");
});

/** Nothing gets through any more from the one to the other of these pairs; the other way all does. */
function cut(world: CoreCluster, ...pairs: readonly string[]): void {
  world.drop = (from, to) => pairs.includes(from + to);
  world.intercept = (id, event) =>
    (event.type === "linkUp" && pairs.includes(id + event.peer.id)) ||
    (event.type === "inboundUp" && pairs.includes(event.peer.id + id));
  for (const [from = "", to = ""] of pairs) {
    if (world.nodes.get(from)?.up) world.step(from, { type: "linkDown", id: to, refused: false });
    if (world.nodes.get(to)?.up) world.step(to, { type: "inboundDown", id: from });
  }
}

test("a primary that hears a majority and reaches a minority is replaced", () => {
  const world = start(["a", "b", "c"]);
  open(world, "a");
  cut(world, "ab", "ca");
  world.until(
    "the others serve",
    () => world.node("b").core.acceptsRequests || world.node("c").core.acceptsRequests,
    5000,
  );
  const four = start(["a", "b", "c", "d"]);
  open(four, "a");
  cut(four, "ab", "ad");
  four.until("the others serve", () => four.members("b") === "bcd" && four.node("b").core.acceptsRequests, 5000);
});

test("the only node connected to all others becomes primary, and view changes stop", () => {
  const world = start(["a", "b", "c", "d", "e"]);
  open(world, "a");
  cut(world, ...["ab", "ac", "ad", "bc", "bd", "cd", "ba", "ca", "da", "cb", "db", "dc"]);
  world.until("e serves", () => world.node("e").core.acceptsRequests, 10_000);
  world.run(2000);
  const { vid } = world.node("e").core.view!;
  world.run(20_000);
  assert.equal([world.node("e").core.view!.vid, world.node("e").core.acceptsRequests], [vid, true]);
});

test.run();
