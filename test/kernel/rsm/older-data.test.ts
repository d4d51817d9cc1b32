/**
 * All nodes are stopped, and the primary's data is replaced by an older copy of itself: the others prove that it is.
 * @module
 */
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type CoreCluster, Disk } from "./core-cluster.ts";
import { loseNode, open, request, start } from "./kit.ts";

const IDS = ["a", "b", "c"];

function copyOf(disk: Disk): Disk {
  return Object.assign(new Disk(), disk, { entries: [...disk.entries] });
}

const isWhole = (world: CoreCluster): boolean =>
  world.node("b").core.acceptsRequests && IDS.every((id) => [...world.members(id)].sort().join("") === "abc");

/** A cluster whose members have executed `c1` to `c30`, and `a` has on its disk what it had after `c1`. */
function withOldPrimary(isCompacted: boolean): CoreCluster {
  const world = start(IDS, { snapshotEveryBytes: isCompacted ? 500 : 1e9 });
  const session = open(world, "a", 600_000);
  request(world, "a", session, 1);
  world.run(100);
  const old = copyOf(world.node("a").disk);
  const changeView = (): void => {
    loseNode(world, "c", "a", "ab");
    world.restart("c");
    world.until("c is back", () => world.members("a") === "abc" && world.node("a").core.acceptsRequests);
  };
  changeView();
  for (let number = 2; number <= 30; number++) {
    request(world, "a", session, number);
    world.run(10);
  }
  world.run(500);
  if (isCompacted) {
    changeView();
    assert.ok(world.node("b").disk.base.seqno > old.end);
  }
  for (const id of IDS) world.kill(id);
  world.nodes.set("a", { ...world.node("a"), disk: old });
  for (const id of IDS) world.restart(id);
  return world;
}

for (const [what, isCompacted] of [
  ["entries of its own view", false],
  ["a log that begins where its own has not come to", true],
] as const) {
  test(`a primary on older data quarantines it when a member has ${what}`, () => {
    const world = withOldPrimary(isCompacted);
    world.until("it sees that it lacks entries", () => world.node("a").halted !== undefined, 5000);
    assert.match(world.node("a").halted!.message, /^entries after \d+ are missing from the primary's log$/);
    world.kill("a");
    world.wipe("a", "a2");
    world.until("it is caught up", () => isWhole(world), 20_000);
    world.run(500);
    const all = Array.from({ length: 30 }, (_, index) => `c${index + 1}`);
    for (const id of IDS) assert.equal(world.node(id).machine.commands, all, id);
  });
}

test.run();
