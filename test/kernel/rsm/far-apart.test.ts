// Nodes far apart and slow disks: what takes nearly `suspectMs` (500) is slow, not dead.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { CoreEvent } from "../../../src/kernel/rsm/events.ts";
import type { CoreCluster } from "./core-cluster.ts";
import { answer, open, pathCount, request, start } from "./kit.ts";

const ALWAYS_MOST = { next: () => 0.9999 } as const;

/** Every message takes so long, and every write. */
function slow(world: CoreCluster, delayMs: number, diskMs: number): void {
  world.adversity = { random: ALWAYS_MOST, loss: 0, duplicate: 0, delayMs, diskMs, batching: 0 };
}

/** Only these nodes are far away; gives what lets time pass. */
function moveAway(world: CoreCluster, far: string, delayMs: number): (ms: number) => void {
  const underWay: { readonly due: number; readonly id: string; readonly event: CoreEvent }[] = [];
  let isThrough = false;
  world.intercept = (id, event) => {
    if (isThrough || event.type !== "message" || !(far.includes(id) || far.includes(event.from.id))) return false;
    underWay.push({ due: world.now + delayMs, id, event });
    return true;
  };
  return (ms) => {
    for (const end = world.now + ms; world.now < end;) {
      world.run(4);
      isThrough = true;
      while (underWay[0] !== undefined && underWay[0].due <= world.now) {
        const { id, event } = underWay.shift()!;
        if (world.node(id).up) world.step(id, event);
      }
      isThrough = false;
    }
  };
}

const vidOf = (world: CoreCluster, id: string): number => world.node(id).core.view?.vid ?? 0;

for (const [delayMs, diskMs] of [
  [130, 0],
  [0, 180],
  [0, 240],
] as const) {
  const where = delayMs > 0 ? `${delayMs} ms away from each other` : `with ${diskMs} ms for a write`;

  test(`nodes ${where} elect a new primary, and readmit the old one`, () => {
    const world = start(["a", "b", "c"]);
    slow(world, delayMs, diskMs);
    world.run(2000);
    assert.is(vidOf(world, "a"), 1, "nothing has failed");
    world.kill("a");
    const leads = (id: string): boolean => world.node(id).up && world.node(id).core.acceptsRequests;
    world.until("another leads", () => leads("b") || leads("c"), 10_000);
    world.restart("a");
    const isWhole = (): boolean => ["b", "c"].some((id) => leads(id) && world.members(id) === "abc");
    world.until("a is a member again", isWhole, 20_000);
    world.kill("b");
    world.until("a and c serve", () => leads("a") || leads("c"), 20_000);
  });
}

test("a distant member is not taken for dead under any write load", () => {
  for (const everyMs of [52, 352]) {
    // By default the primary would remove the member for being slow (slow-nodes.release.ts).
    const world = start(["a", "b", "c"], { slowNodeMs: 0 });
    const session = open(world, "a", 600_000);
    const pass = moveAway(world, "c", 160);
    for (let number = 1; number * everyMs < 10_000; number++) {
      request(world, "a", session, number, "x");
      pass(everyMs);
    }
    pass(1000);
    assert.is(vidOf(world, "a"), 1);
    assert.ok(world.node("a").core.acceptsRequests);
    assert.is(world.node("c").core.commit, world.node("a").core.commit);
  }
});

test("a membership change includes the distant members, and drops none of them", () => {
  for (const { ids, far, action, id, result } of [
    { ids: "abc", far: "b", action: "remove", id: "c", result: "ab" },
    { ids: "abcde", far: "de", action: "remove", id: "c", result: "abde" },
    { ids: "abcde", far: "de", action: "add", id: "f", result: "abcde" },
  ] as const) {
    const world = start([...ids]);
    const pass = moveAway(world, far, 160);
    pass(2000);
    world.client("a", { type: "change", xid: 1, action, id, url: action === "add" ? "memory://f" : "" });
    pass(1500);
    assert.is(answer(world, "a", "changed").xid, 1, `${action} ${id}`);
    assert.is(world.members("a"), result);
    assert.is(vidOf(world, "a"), 2, "in one view");
  }
});

test("a distant member is admitted once, and stays", () => {
  const world = start(["a", "b", "c"]);
  const pass = moveAway(world, "c", 150);
  pass(2000);
  world.kill("c");
  pass(1000);
  world.restart("c");
  pass(5000);
  assert.is(world.members("a"), "abc");
  const vid = vidOf(world, "a");
  pass(20_000);
  assert.is(vidOf(world, "a"), vid);
});

test("earlier short silences of a member do not delay the detection of its crash", () => {
  const world = start(["a", "b", "c"]);
  open(world, "a", 600_000);
  world.writeMs = 60;
  const { vid } = world.node("a").core.view!;
  for (let silence = 1; silence <= 9; silence++) {
    world.run(8000);
    world.drop = (from) => from === "c";
    world.until("a begins to replace it", () => world.node("a").core.config.campaigns.current !== undefined, 2000);
    world.drop = () => false;
    world.until("it gives that up", () => pathCount(world, "a", "campaignAbandoned") === silence);
  }
  assert.is(vidOf(world, "a"), vid, "it was never replaced");
  world.run(100);
  world.kill("c");
  world.until("the others serve", () => world.members("a") === "ab" && world.node("a").core.acceptsRequests, 1000);
});

test.run();
