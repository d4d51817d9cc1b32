// How a learner becomes a member: only what it promised for this very attempt counts.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Level } from "../../../../src/kernel/protocol/messages.ts";
import type { Viewstamp } from "../../../../src/kernel/protocol/view.ts";
import type { CoreEvent } from "../../../../src/kernel/rsm/events.ts";
import type { CoreCluster } from "../core-cluster.ts";
import { loseNode, open, pathCount, request, start } from "../kit.ts";

test("a promise for an abandoned attempt does not count for the next, which asks for more", () => {
  const world = start(["a", "b", "c"]);
  loseNode(world, "c", "a", "ab");
  const session = open(world, "a", 60_000);
  world.drop = (from, _to, { type }) => from === "c" && type === "leveled";
  world.restart("c");
  const asked = (): Level[] => world.sent.flatMap(({ message }) => (message.type === "level" ? [message] : []));
  world.until("c is asked", () => asked().length > 0);
  world.until("that is given up", () => world.node("a").core.acceptsRequests);
  request(world, "a", session, 1);
  const [first] = asked() as [Level];
  const isMore = ({ through }: Level): boolean => through.seqno > first.through.seqno;
  world.until("c is asked for more", () => asked().some(isMore), 5000);

  const promise = ({ vid, through }: Level): void => {
    const message = { type: "leveled", vid, through } as const;
    world.step("a", { type: "message", from: world.node("c").member, message });
  };
  const isProposed = (): boolean => world.node("a").core.config.campaigns.current !== undefined;
  promise(first);
  assert.not(isProposed(), "what it promised first says nothing of what came since");
  promise(asked().find(isMore) as Level);
  assert.ok(isProposed());
});

test("requests do not wait for a learner that has only just started", () => {
  const world = start(["a", "b", "c"]);
  const session = open(world, "a", 60_000);
  loseNode(world, "c", "a", "ab");
  // It says that it is there, and takes in nothing for a while: all its code is new to its engine.
  const inbox: CoreEvent[] = [];
  let busyUntil: number | undefined;
  world.drop = (from, _to, { type }) => {
    if (from === "c" && type === "invoked") busyUntil ??= world.now + 90;
    return false;
  };
  const isBusy = (): boolean => busyUntil !== undefined && world.now < busyUntil;
  world.intercept = (id, event) => id === "c" && event.type === "message" && isBusy() && inbox.push(event) > 0;
  world.restart("c");
  const { core } = world.node("a");
  let longest = 0;
  for (let number = 0, stopped = 0; world.members("a") !== "abc" || !core.acceptsRequests; world.run(1)) {
    if (!isBusy()) for (const event of inbox.splice(0)) world.step("c", event);
    stopped = core.acceptsRequests ? 0 : stopped + 1;
    longest = Math.max(longest, stopped);
    if (core.acceptsRequests) request(world, "a", session, ++number);
  }
  assert.ok(longest < 30, `requests waited for ${longest} ms`);
});

/**
 * Asks for one thing after another at node a for so long; gives for how much of the time nothing was answered within 50
 * ms.
 */
function shareWithoutService(world: CoreCluster, session: Viewstamp, ms: number, each: () => void): number {
  const { answers } = world.node("a");
  let number = 0;
  let askedAt: number | undefined;
  let without = 0;
  for (const end = world.now + ms; world.now < end; world.run(10)) {
    each();
    const isDone = answers.some((one) => one.type === "reply" && one.number === number);
    if (askedAt !== undefined && isDone && world.now - askedAt > 50) without += world.now - askedAt;
    if (isDone || askedAt === undefined) {
      number++;
      askedAt = world.now;
    } else if (!answers.some(({ type }) => type === "requestRefused")) continue;
    answers.length = 0;
    request(world, "a", session, number);
  }
  return without / ms;
}

test("a member whose disk keeps stalling is readmitted with back-off", () => {
  const world = start(["a", "b", "c"]);
  const session = open(world, "a", 600_000);
  let next = world.now;
  const stall = (): void => {
    if (world.now < next) return;
    world.node("c").writtenAt = world.now + 700;
    next = world.now + 3000;
  };
  shareWithoutService(world, session, 40_000, stall);
  const views = world.node("a").core.view?.vid ?? 0;
  const share = shareWithoutService(world, open(world, "a", 600_000), 60_000, stall);
  assert.ok(share < 0.03, `nothing is answered for ${(100 * share).toFixed(1)} % of the time`);
  assert.ok((world.node("a").core.view?.vid ?? 0) - views <= 5, "the views last");
  world.run(70_000);
  assert.is(world.members("a"), "abc", "once it is healthy it belongs again");
});

test("with slow disks, a node that keeps returning has at most one failed attempt", () => {
  const world = start(["a", "b", "c"]);
  // Three of them in turn are too long for a first attempt.
  world.writeMs = 190;
  for (let cycle = 0; cycle < 3; cycle++) {
    world.kill("c");
    world.run(2500);
    world.restart("c");
    world.until("it is back", () => world.members("a") === "abc" && world.node("a").core.acceptsRequests, 10_000);
  }
  assert.is(pathCount(world, "a", "admitGivenUp"), 1);
});

test("a session of a dead client ends although a member dies repeatedly", () => {
  const world = start(["a", "b", "c"]);
  const session = open(world, "a", 10_000);
  world.step("a", { type: "clientGone", client: 1 });
  for (let cycle = 0; cycle < 30; cycle++) {
    world.kill("c");
    world.run(2000);
    world.restart("c");
    world.run(2000);
  }
  assert.is(world.node("a").core.state.sessions.get(session), undefined);
});

test("a node that is needed is admitted without back-off", () => {
  const world = start(["a", "b", "c"]);
  for (let cycle = 0; cycle < 8; cycle++) {
    world.kill("c");
    world.run(1000);
    world.restart("c");
    world.run(1000);
  }
  assert.is(world.members("a"), "ab", "it waits");
  world.kill("b");
  world.until("it takes the place of the other", () => world.members("a") === "ac", 3000);
  world.until("requests are taken", () => world.node("a").core.acceptsRequests);
});

test.run();
