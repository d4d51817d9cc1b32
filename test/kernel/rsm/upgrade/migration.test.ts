// Migrations that fail: everywhere, or with some programs only.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { BOTH, commandsAt, IDS, OLD, primary, replace, upgrade, upgradesIn } from "../builds.ts";
import type { CoreCluster } from "../core-cluster.ts";
import { loseNode, open, replies, request, start, text, versionAt } from "../kit.ts";

/** All at once, with a program of both versions that cannot migrate beyond `broken`. */
function restartAll(world: CoreCluster, broken: number): void {
  world.broken = broken;
  for (const id of IDS) world.kill(id);
  for (const id of IDS) world.programs.set(id, BOTH);
  for (const id of IDS) world.restart(id);
}

test("a migration that fails leaves the cluster at the old version, and is not tried repeatedly", () => {
  const world = start(IDS);
  const session = open(world, "a");
  world.deceives = true;
  world.broken = 1;
  for (const id of ["c", "b", "a"]) upgrade(world, id);
  world.run(5000);
  const at = primary(world);
  request(world, at, session, 1);
  world.run(300);
  assert.is(text(replies(world, at).at(-1)?.body ?? new Uint8Array()), "1");
  for (const id of IDS) assert.is(versionAt(world, id), 1, id);
  assert.is(upgradesIn(world, at).length, 1);
});

test("a migration to a state too large for a snapshot stops no node, and the snapshot is not retried constantly", () => {
  const world = start(IDS);
  const session = open(world, "a");
  const attempts = new Map<string, number>();
  for (const id of ["c", "b", "a"]) {
    if (id === "a") replace(world, id);
    else upgrade(world, id);
    Object.assign(world.node(id).machine, {
      snapshot: () => {
        attempts.set(id, (attempts.get(id) ?? 0) + 1);
        throw new ViewstampError("MachineFailed", "a class");
      },
    });
  }
  world.until("all switched", () => IDS.every((id) => versionAt(world, id) === 2), 5000);
  const at = primary(world);
  request(world, at, session, 1);
  world.run(1000);
  assert.is(text(replies(world, at).at(-1)?.body ?? new Uint8Array()), "2:2");
  assert.equal([...attempts.values()], [1, 1, 1]);
});

test("a fixed migration is tried once every member has it, and not while some would still fail", () => {
  const world = start(IDS);
  world.broken = 1;
  for (const id of ["c", "b", "a"]) {
    // It comes back when the others have tried.
    world.deceives = id !== "a";
    upgrade(world, id);
  }
  world.run(5000);
  const attempts = (): number => Math.max(...IDS.map((id) => upgradesIn(world, id).length));
  assert.is(attempts(), 1);
  world.broken = Number.POSITIVE_INFINITY;
  for (const id of ["c", "b"]) {
    upgrade(world, id);
    world.run(5000);
    assert.is(versionAt(world, primary(world)), 1);
    assert.is(attempts(), 1, "no new attempt");
  }
  upgrade(world, "a");
  world.until("all switched", () => IDS.every((id) => versionAt(world, id) === 2), 5000);
  for (const id of IDS) assert.is(world.node(id).halted, undefined, id);
});

test("an upgrade that has failed fails again when a fixed program executes the log, and is tried anew after it", () => {
  const world = start(IDS);
  const session = open(world, "a");
  world.saveMs = 1_000_000;
  world.deceives = true;
  restartAll(world, 1);
  world.until("it was tried", () => IDS.every((id) => upgradesIn(world, id).length === 1), 5000);
  request(world, primary(world), session, 1);
  world.run(300);
  assert.equal(commandsAt(world, primary(world)), ["c1"]);
  restartAll(world, Number.POSITIVE_INFINITY);
  world.until("all switched", () => IDS.every((id) => versionAt(world, id) === 2), 5000);
  for (const id of IDS) assert.equal(commandsAt(world, id), ["c1", "v2"], id);
});

test("a build that fails to replay a successful upgrade stops, and the previous build continues", () => {
  const world = start(IDS);
  const session = open(world, "a");
  world.saveMs = 1_000_000;
  restartAll(world, Number.POSITIVE_INFINITY);
  world.until("all switched", () => IDS.every((id) => versionAt(world, id) === 2), 5000);
  request(world, primary(world), session, 1);
  world.run(300);
  restartAll(world, 1);
  world.run(3000);
  const codes = IDS.map((id) => (world.node(id).halted as ViewstampError | undefined)?.code);
  assert.ok(codes.includes("WrongMachine") && primary(world) === "none", codes.join());
  restartAll(world, Number.POSITIVE_INFINITY);
  world.until("all have executed the log", () => IDS.every((id) => commandsAt(world, id).length === 2), 5000);
  for (const id of IDS) assert.equal(commandsAt(world, id), ["v2", "c1"], id);
});

test("a node that was away while a migration failed may come back with the fixed program, or anew", () => {
  for (const isNew of [false, true]) {
    const world = start(IDS);
    const session = open(world, "a");
    request(world, "a", session, 1);
    world.run(100);
    upgrade(world, "b");
    loseNode(world, "c", "a", "ab");
    world.deceives = true;
    world.broken = 1;
    for (const id of ["b", "a"]) {
      world.kill(id);
      world.programs.set(id, BOTH);
      world.restart(id);
      world.until(`${id} is back`, () => world.members("a") === "ab" && primary(world) !== "none", 5000);
    }
    world.until("it failed", () => upgradesIn(world, primary(world)).length === 1, 5000);
    world.run(1000);
    world.broken = Number.POSITIVE_INFINITY;
    world.programs.set("c", BOTH);
    if (isNew) world.wipe("c", "c2");
    else world.restart("c");
    world.until("c is back", () => IDS.every((id) => world.members(id) === "abc"), 9000);
    world.run(3000);
    for (const id of IDS) assert.equal([world.node(id).halted, versionAt(world, id)], [undefined, 1], id);
    for (const id of ["b", "a"]) upgrade(world, id);
    world.until("all switched", () => IDS.every((id) => versionAt(world, id) === 2), 5000);
    for (const id of IDS) assert.equal(commandsAt(world, id), ["c1", "v2"], id);
  }
});

/** a and b execute an upgrade and a command while c is away, and die before their snapshots are durable. */
function deadAfterUpgrade(broken: number, entriesBefore = 0): CoreCluster {
  const world = start(IDS, { minCopies: 2 });
  const session = open(world, "a");
  loseNode(world, "c", "a", "ab");
  const { saveMs } = world;
  Object.assign(world, { saveMs: 1_000_000, deceives: true, broken });
  for (let xid = 1; xid <= entriesBefore; xid++) {
    world.client("a", { type: "open", xid, ttlMs: 60_000 });
    world.run(1);
  }
  for (const id of ["a", "b"]) world.kill(id);
  for (const id of ["a", "b"]) replace(world, id);
  world.until("it was tried", () => upgradesIn(world, "a").length === 1 && primary(world) !== "none", 5000);
  request(world, primary(world), session, 1);
  world.run(300);
  for (const id of ["a", "b"]) world.kill(id);
  return Object.assign(world, { saveMs, broken: Number.POSITIVE_INFINITY });
}

test("a primary that cannot commit yet sends no learner an upgrade that failed in its previous process run", () => {
  // The learner comes before it has executed the upgrade again.
  const world = deadAfterUpgrade(1, 3000);
  world.sliceMs = 1000;
  for (const id of ["c", "a"]) replace(world, id);
  world.until("both have switched", () => ["a", "c"].every((id) => versionAt(world, id) === 2), 30_000);
  world.run(1000);
  for (const id of ["a", "c"]) assert.equal([world.node(id).halted, commandsAt(world, id)], [undefined, ["c1", "v2"]]);
});

test("a primary that cannot commit yet makes the snapshot that a learner without the old version needs", () => {
  const world = deadAfterUpgrade(Number.POSITIVE_INFINITY);
  replace(world, "c", OLD);
  replace(world, "a");
  world.run(3000);
  world.kill("c");
  world.programs.set("c", [2]);
  world.wipe("c", "c2");
  world.run(3000);
  assert.equal([primary(world), commandsAt(world, "c")], ["none", ["v2", "c1"]]);
});

test("a snapshot that a learner waits for is tried again, now and then, although the log does not grow", () => {
  const world = deadAfterUpgrade(1);
  for (const id of ["c", "a"]) replace(world, id);
  const { machine } = world.node("a");
  const { snapshot } = machine;
  let attempts = 0;
  machine.snapshot = () => {
    attempts++;
    throw new ViewstampError("MachineFailed", "not now");
  };
  world.run(20_000);
  assert.ok(attempts > 1 && attempts < 10, `${attempts} attempts`);
  machine.snapshot = snapshot;
  world.until("requests are taken", () => primary(world) === "a", 20_000);
});

test("a node remembers a failed upgrade past the next snapshot, since `recover` may lack that snapshot", () => {
  const world = start(IDS);
  Object.assign(world, { deceives: true, broken: 1 });
  for (const id of ["c", "b", "a"]) upgrade(world, id);
  world.run(5000);
  const [failedAt] = upgradesIn(world, "b");
  assert.is(world.node("b").disk.snapshot?.at.seqno, failedAt);
  restartAll(world, Number.POSITIVE_INFINITY);
  world.until("all switched", () => IDS.every((id) => versionAt(world, id) === 2), 5000);
  world.run(300);
  assert.equal(world.node("b").disk.machines?.outcomes?.[0], { seqno: failedAt, isMigrated: false });
});

test("a broken migration is detected before the switch, even if no snapshot was ever taken", () => {
  for (const broken of ["a", "b"]) {
    const world = start(IDS);
    const session = open(world, "a");
    request(world, "a", session, 1);
    world.run(100);
    for (const id of IDS) {
      world.broken = id === broken ? 1 : Number.POSITIVE_INFINITY;
      upgrade(world, id);
    }
    world.run(5000);
    for (const id of IDS) assert.equal([world.node(id).halted, versionAt(world, id)], [undefined, 1], id);
    world.broken = Number.POSITIVE_INFINITY;
    upgrade(world, broken);
    world.until("all switched", () => IDS.every((id) => versionAt(world, id) === 2), 5000);
  }
});

test("a node restarted with the broken build remembers that its migration failed", () => {
  const world = start(IDS);
  world.broken = 1;
  for (const id of ["c", "b", "a"]) upgrade(world, id);
  world.run(5000);
  upgrade(world, "a");
  world.broken = Number.POSITIVE_INFINITY;
  for (const id of ["b", "c"]) upgrade(world, id);
  world.run(5000);
  for (const id of IDS) assert.equal([world.node(id).halted, versionAt(world, id)], [undefined, 1], id);
  upgrade(world, "a");
  world.until("all switched", () => IDS.every((id) => versionAt(world, id) === 2), 5000);
});

test("a state that was fixed since the last snapshot can be migrated after a restart", () => {
  const world = start(IDS, { snapshotEveryBytes: 500 });
  const session = open(world, "a");
  request(world, "a", session, 1, "bad");
  let number = 1;
  const saved = (): number[] => IDS.map((id) => world.node(id).disk.snapshot?.at.seqno ?? 0);
  while (saved().some((seqno) => seqno < 3)) {
    request(world, "a", session, ++number);
    world.run(20);
  }
  const before = saved();
  request(world, "a", session, ++number, "good");
  world.run(300);
  assert.equal(saved(), before);
  for (const id of ["c", "b", "a"]) upgrade(world, id);
  world.until("all switched", () => IDS.every((id) => versionAt(world, id) === 2), 5000);
});

const hasDiverged = (world, id: string) => world.node(id).core.status().divergence !== undefined;

test("replicas detect divergence if only some can migrate", () => {
  const world = start(IDS);
  for (const id of ["c", "b"]) upgrade(world, id);
  world.broken = 1;
  replace(world, "a");
  world.run(5000);
  assert.ok(IDS.some((id) => hasDiverged(world, id)));
});

test("a diverged replica detects that again after starting from its snapshot, even without requests", () => {
  const world = start(IDS);
  world.deceives = true;
  for (const id of ["c", "b", "a"]) {
    world.broken = id === "c" ? 1 : Number.POSITIVE_INFINITY;
    // It has the time for its snapshot.
    if (id === "a")
      world.intercept = (to, event) => {
        if (to !== "c" || event.type !== "message") return false;
        const hidden = { heartbeat: { applied: 0, hash: 0 }, results: { served: undefined } }[event.message.type];
        if (hidden === undefined) return false;
        world.feed(to, { ...event, message: { ...event.message, ...hidden } });
        return true;
      };
    replace(world, id);
    world.run(3000);
  }
  assert.equal([versionAt(world, "a"), world.node("c").disk.snapshot?.at.seqno], [2, 1]);
  world.intercept = () => false;
  replace(world, "c");
  world.run(3000);
  assert.ok(hasDiverged(world, "c"));
});

test.run();
