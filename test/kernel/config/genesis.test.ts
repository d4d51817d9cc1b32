import { test } from "uvu";
import * as assert from "uvu/assert";
import { Bootstrap } from "../../../src/kernel/config/genesis.ts";
import type { Genesis } from "../../../src/kernel/protocol/messages.ts";
import { member, textOf, viewOf } from "./views.ts";

const cluster = ["b", "a", "c"].map((id) => ({ id, url: `memory://${id}` }));

function bootstrapOf(self: string): Bootstrap {
  return new Bootstrap(member(self), cluster);
}

function sayFresh(node: Bootstrap, bootstrapper: string): void {
  node.linkUp(member(bootstrapper));
  node.sentFresh();
}

function genesis(view: string, vid = 1): Genesis {
  return { type: "genesis", clusterId: "cluster", origin: [], view: viewOf(view, vid) };
}

test("the node with the smallest id of the cluster creates it", () => {
  assert.is(bootstrapOf("b").bootstrapper, "a");
  assert.not(bootstrapOf("b").isBootstrapper);
  assert.ok(bootstrapOf("a").isBootstrapper);
});

test("view 1 is made once every node has said that it is fresh", () => {
  const made = bootstrapOf("a");
  made.onFresh(member("b"), []);
  assert.is(made.firstView(), undefined);
  made.onFresh(member("c"), []);
  assert.is(textOf(made.firstView()), "a* b c");
  assert.is(made.firstView()?.vid, 1);
});

test("view 1 holds the incarnations that were last said to be fresh", () => {
  const made = bootstrapOf("a");
  for (const word of ["b", "c", "b2"]) made.onFresh(member(word), []);
  assert.is(textOf(made.firstView()), "a* b2 c");
});

test("a node that is no longer connected does not count as fresh", () => {
  const made = bootstrapOf("a");
  for (const word of ["b", "c"]) made.onFresh(member(word), []);
  made.forget("b");
  assert.is(made.firstView(), undefined);
  made.onFresh(member("b2"), []);
  assert.is(textOf(made.firstView()), "a* b2 c");
});

test("an unlisted node neither creates the cluster nor enlarges the view", () => {
  const made = bootstrapOf("a");
  for (const word of ["x", "b"]) made.onFresh(member(word), []);
  assert.is(made.firstView(), undefined);
  made.onFresh(member("c"), []);
  assert.is(textOf(made.firstView()), "a* b c");
});

test("a fresh node takes view 1 from the incarnation of the bootstrapper that it last said fresh to", () => {
  const made = bootstrapOf("b");
  assert.not(made.mayTake(genesis("a* b c"), member("a")), "it has said nothing yet");
  sayFresh(made, "a");
  assert.ok(made.mayTake(genesis("a* b c"), member("a")));
  assert.not(made.mayTake(genesis("a2* b c"), member("a2")));
  sayFresh(made, "a2");
  assert.not(made.mayTake(genesis("a* b c"), member("a")), "that bootstrapper's view 1 may have been given up");
  assert.ok(made.mayTake(genesis("a2* b c"), member("a2")));
});

test("no node says fresh to a bootstrapper that is not there, or not any more", () => {
  const made = bootstrapOf("b");
  assert.not(made.isLinked);
  made.linkUp(member("c"));
  assert.not(made.isLinked);
  made.linkUp(member("a"));
  assert.ok(made.isLinked);
  made.linkDown("a");
  assert.not(made.isLinked);
});

test("a fresh node takes view 1 from another node only if that is in it", () => {
  const made = bootstrapOf("b");
  sayFresh(made, "a");
  assert.ok(made.mayTake(genesis("a* b c"), member("c")));
  assert.not(made.mayTake(genesis("a* b c"), member("c2")));
  assert.not(made.mayTake(genesis("a* b c"), member("x")));
});

test("a fresh node takes no view 1 that it is not in", () => {
  const made = bootstrapOf("b");
  sayFresh(made, "a");
  assert.not(made.mayTake(genesis("a* b2 c"), member("a")));
  assert.not(made.mayTake(genesis("a* b2 c"), member("c")));
});

test("a later view from any node shows that the cluster exists", () => {
  assert.ok(bootstrapOf("b").mayTake(genesis("a* c | b2", 2), member("c")));
  assert.ok(bootstrapOf("b").mayTake(genesis("a* c", 2), member("a3")));
});

test.run();
