// A backup that falls silent while writes wait for it is suspected by its pace, before suspectMs (500).
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Pace } from "../../../src/kernel/config/pace.ts";
import type { CoreOptions } from "../../../src/kernel/protocol/options.ts";
import type { CoreEvent } from "../../../src/kernel/rsm/events.ts";
import type { CoreCluster } from "./core-cluster.ts";
import { open, pathCount, replies, request, start } from "./kit.ts";

interface Story {
  readonly world: CoreCluster;
  /** Sends the next request to the primary, a. */
  send(body?: string): void;
  /** Sends requests one by one, and waits for each reply. */
  write(count: number): void;
  /** Holds back the node's events that match. The result delivers them, after a tick as in a real process. */
  pause(id: string, matches?: (event: CoreEvent) => boolean): () => void;
}

function story(options: Partial<CoreOptions> = {}, warmUp = 20, ids = "abc"): Story {
  const world = start([...ids], options);
  const session = open(world, "a", 600_000);
  const paused = new Map<string, (event: CoreEvent) => boolean>();
  world.intercept = (id, event) => paused.get(id)?.(event) ?? false;
  let number = 0;
  const send = (body?: string): void => request(world, "a", session, ++number, body);
  const write = (count: number): void => {
    for (let i = 0; i < count; i++) {
      send();
      world.until("it is answered", () => replies(world, "a").at(-1)?.number === number);
    }
  };
  write(warmUp);
  const pause: Story["pause"] = (id, matches = () => true) => {
    const held: CoreEvent[] = [];
    paused.set(id, (event) => matches(event) && held.push(event) > 0);
    return () => {
      paused.delete(id);
      world.step(id, { type: "tick" });
      for (const event of held) if (event.type !== "tick") world.step(id, event);
    };
  };
  return { world, send, write, pause };
}

const early = (world: CoreCluster): number => pathCount(world, "a", "pausedBackupSuspected");

/** Pauses c, sends a request, and gives the time until the view is without c. */
function removalMs({ world, send, pause }: Story, body?: string): number {
  const since = world.now;
  pause("c");
  send(body);
  world.until("c is removed", () => !world.members("a").includes("c"));
  return world.now - since;
}

function assertWithin(ms: number, least: number, most: number): void {
  assert.ok(ms >= least && ms <= most, `${ms} ms is not within ${least} to ${most}`);
}

test("a fast backup that pauses is removed after 200 ms, and writes go on", () => {
  const s = story();
  assertWithin(removalMs(s), 200, 240);
  s.world.until("a takes requests", () => s.world.node("a").core.acceptsRequests, 20);
});

test("the limit is at least minSuspectMs and two heartbeats, and at most suspectMs", () => {
  assertWithin(removalMs(story({ minSuspectMs: 300 })), 300, 340);
  assertWithin(removalMs(story({ heartbeatMs: 150 })), 300, 350);
  assertWithin(removalMs(story({ minSuspectMs: 5000 })), 500, 560);
  assertWithin(removalMs(story({ minSuspectMs: undefined })), 500, 560);
});

test("a backup whose pace is not known yet has suspectMs", () => {
  assertWithin(removalMs(story({}, 3)), 500, 560);
});

test("one slow acknowledgement raises the limit to three times as long", () => {
  const s = story();
  const resume = s.pause("c");
  s.send();
  s.world.run(110);
  resume();
  s.write(100);
  assertWithin(removalMs(s), 330, 390);
});

test("a backup has three times as long as a snapshot has blocked the primary", () => {
  const s = story();
  s.world.step("a", { type: "measured", work: "copy", ms: 120 });
  assertWithin(removalMs(s), 360, 400);
});

test("a pause of both backups is held against neither, although one was heard a moment later", () => {
  const s = story();
  s.pause("c");
  s.send();
  s.world.run(30);
  s.send();
  s.world.run(10);
  s.pause("b");
  s.world.run(400);
  assert.is(early(s.world), 0);
});

test("a large entry gets time to cross a slow link", () => {
  assertWithin(removalMs(story(), "x".repeat(250_000)), 260, 310);
});

test("a backup that pauses while no write waits is not suspected early", () => {
  const { world, pause } = story();
  pause("c");
  world.run(450);
  assert.is(world.members("a"), "abc");
});

test("a backup with a slow disk answers heartbeats and is not suspected early", () => {
  const { world, send, pause } = story();
  pause("c", (event) => event.type === "durable");
  send();
  world.run(450);
  assert.is(world.members("a"), "abc");
  world.until("c is removed", () => world.members("a") === "ab", 150);
});

test("the primary does not hold its own pause against a backup", () => {
  const { world, send, pause } = story();
  const resumeBackup = pause("c");
  send();
  world.run(60);
  const resumePrimary = pause("a");
  world.run(160);
  resumeBackup();
  world.run(5);
  resumePrimary();
  world.run(100);
  assert.is(early(world), 0);
});

test("no backup is suspected early while the primary waits for its own disk", () => {
  const { world, send, pause } = story();
  pause("a", (event) => event.type === "durable");
  pause("c");
  send();
  world.run(450);
  assert.is(early(world), 0);
});

test("when all backups fall silent together, the last to return is not suspected", () => {
  const { world, send, pause } = story();
  const [resumeB, resumeC] = [pause("b"), pause("c")];
  send();
  world.run(300);
  resumeB();
  world.run(100);
  resumeC();
  world.run(500);
  assert.is(early(world), 0);
  assert.is(world.node("a").core.view?.vid, 1);
});

test("a backup that the view cannot do without is not suspected early", () => {
  const { world, send, pause } = story({ minCopies: 3 });
  pause("c");
  send();
  world.run(450);
  assert.is(early(world), 0);
});

test("two paused backups of five nodes leave in one view change", () => {
  const s = story({}, 20, "abcde");
  s.pause("e");
  assertWithin(removalMs(s), 200, 240);
  assert.is(s.world.members("a"), "abd");
});

test("a backup that was removed for a pause has suspectMs when it is back", () => {
  const s = story();
  const resume = s.pause("c");
  s.send();
  s.world.run(300);
  assert.is(s.world.members("a"), "ab");
  resume();
  s.world.until("c is back", () => s.world.members("a") === "abc" && s.world.node("a").core.acceptsRequests, 5000);
  s.write(20);
  assertWithin(removalMs(s), 500, 560);
});

test("a slow acknowledgement is remembered for two to four minutes", () => {
  const pace = new Pace("c1");
  pace.record(150, 0);
  for (let now = 1000; now < 240_000; now += 1000) pace.record(2, now);
  assert.is(pace.slowestMs, 150);
  pace.record(2, 240_000);
  assert.is(pace.slowestMs, 2);
});

test("a refused redial starts the view change without waiting for a tick", () => {
  for (const [killed, proposer, members] of [
    ["c", "a", "ab"],
    ["a", "b", "bc"],
  ] as const) {
    const { world } = story();
    world.intercept = (_id, event) => event.type === "tick";
    world.kill(killed);
    world.until(
      "the new view serves",
      () => world.members(proposer) === members && world.node(proposer).core.acceptsRequests,
      50,
    );
  }
});

test.run();
