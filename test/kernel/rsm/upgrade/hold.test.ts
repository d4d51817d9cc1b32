// Until a node's wait is over, the previous build opens its data; afterwards the cluster switches.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../../mod.ts";
import { reportLines } from "../../../../src/cli/output/status-report.ts";
import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { decodeReply, encodeCall } from "../../../../src/kernel/protocol/calls.ts";
import { holdTexts } from "../../../../src/kernel/protocol/hold-text.ts";
import { featureLevel, SYSTEM_MACHINE, versionOf } from "../../../../src/kernel/protocol/machine-versions.ts";
import { ROLLBACK_FLOOR } from "../../../../src/kernel/protocol/release.ts";
import { nodeAnswer, reportOf } from "../../../../src/services/app/cluster-report.ts";
import { withSystem } from "../../../../src/services/assembly/machines.ts";
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import { sample } from "../../../harness/seeds.ts";
import { refusalOf } from "../builds.ts";
import { CoreCluster, EPOCH } from "../core-cluster.ts";
import { answer, open } from "../kit.ts";

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
/** Feature levels stand for releases. */
const [OLDER, PREVIOUS, NEW] = [3, 4, 5];

function machineAt(version: number, name = "own") {
  return defineMachine({
    name,
    version,
    init: () => ({}),
    commands: { touch: command(v.null(), () => version) },
    queries: { read: query(v.null(), () => version) },
    ...(version > 1 && { previous: machineAt(version - 1), migrate: (state) => state }),
  });
}

interface Build {
  level: number;
  own?: number;
  adds?: boolean;
  upgradeAfterMs?: number;
}

function cluster(nodes: string, level = PREVIOUS, floor = PREVIOUS) {
  const ids = [...nodes];
  let next: Build = { level };
  const builds = new Map(ids.map((id) => [id, next]));
  const world = new CoreCluster(ids, { floorVersions: [{ name: SYSTEM_MACHINE, version: floor }] }, 7, {}, () =>
    replicated(withSystem([machineAt(next.own ?? 1), ...(next.adds ? [machineAt(1, "added")] : [])], next.level)),
  );
  const running = () => ids.filter((id) => world.node(id).up);
  const primary = () => running().find((id) => world.node(id).core.acceptsRequests)!;
  const settle = () => {
    world.run(100);
    const isWhole = () => running().every((id) => world.members(id) === running().join(""));
    world.until("the running nodes serve", () => isWhole() && primary() !== undefined, 20_000);
    world.run(500);
  };
  const boot = (id: string) => {
    next = builds.get(id)!;
    world.ownOptions[id] = { upgradeAfterMs: next.upgradeAfterMs };
    world.restart(id);
  };
  const setClocks = (byMs: number) => {
    for (const id of ids) world.wallSkews[id] = (world.wallSkews[id] ?? 0) + byMs;
  };
  settle();
  open(world, "a");
  return {
    world,
    builds,
    boot,
    settle,
    setClocks,
    date: () => EPOCH + world.now + (world.wallSkews.a ?? 0),
    deploy(build: Build, to = nodes) {
      for (const id of to) {
        world.kill(id);
        builds.set(id, build);
        boot(id);
        settle();
      }
    },
    /** Time passes while all nodes are stopped. */
    pass(ms: number) {
      const stopped = running();
      for (const id of stopped) world.kill(id);
      setClocks(ms);
      for (const id of stopped) boot(id);
      settle();
    },
    level: (id = "a") => featureLevel(world.node(id).core.state.versions),
    version: (name = "own") => versionOf(world.node("a").core.state.versions, name),
    report: () => reportOf(running().map((id) => nodeAnswer({ url: id, status: world.node(id).core.status() }, id))),
    primary,
  };
}

for (const nodes of ["a", "abc"]) {
  test(`${nodes}: restarts do not begin the day again, and the switch ends rolling back`, () => {
    const { deploy, pass, level, world } = cluster(nodes);
    deploy({ level: NEW });
    pass(DAY / 2);
    pass(DAY / 2 - 30_000);
    assert.is(level(), PREVIOUS);
    world.until("the switch", () => level() === NEW, 31_000);
    assert.match(refusalOf(() => deploy({ level: PREVIOUS })).message, /^[^"]*feature level 5[^"]*restore a backup/);
  });

  test(`${nodes}: an older release and a user's machine switch at once, but only to the floor`, () => {
    const { deploy, level, version } = cluster(nodes, OLDER);
    deploy({ level: NEW, own: 2, adds: true });
    assert.equal([level(), version(), version("added")], [PREVIOUS, 2, 1]);
    deploy({ level: PREVIOUS, own: 2, adds: true });
  });

  test(`${nodes}: upgradeAfterMs holds every switch, and a held call is refused instead of delayed`, () => {
    const { deploy, pass, level, version, world, primary } = cluster(nodes, OLDER);
    const build = { level: NEW, own: 2, adds: true };
    deploy({ ...build, upgradeAfterMs: Infinity });
    pass(1000 * DAY);
    assert.equal([level(), version(), version("added")], [OLDER, 1, 0]);
    const body = encodeCall("own", "read", null, 2);
    for (const [xid, consistency] of ["linearizable", "local"].entries()) {
      world.client(primary(), { type: "query", xid, body, consistency });
      world.run(100);
      const answered = answer(world, primary(), "answer");
      assert.equal([answered.xid, decodeReply(answered.body).code], [xid, "WrongMachine"]);
    }
    deploy({ level: OLDER });
    deploy({ ...build, upgradeAfterMs: 0 });
    assert.equal([level(), version(), version("added")], [NEW, 2, 1]);
  });
}

for (const level of [OLDER, PREVIOUS])
  test(`data at or above the floor keeps level ${level} for the day`, () => {
    const nodes = cluster("abc", level, OLDER);
    nodes.deploy({ level: NEW, own: 2 });
    nodes.pass(DAY - HOUR);
    assert.equal([nodes.level(), nodes.version()], [level, 2]);
    nodes.deploy({ level, own: 2 });
    nodes.deploy({ level: NEW, own: 2 });
    nodes.pass(DAY);
    assert.is(nodes.level(), NEW);
  });

test("a release with newer versions does not end a running hold, but begins its own day", () => {
  const { deploy, pass, level } = cluster("abc", OLDER, OLDER);
  for (const next of [PREVIOUS, NEW]) {
    deploy({ level: next });
    pass(DAY - HOUR);
    assert.is(level(), OLDER);
  }
  pass(HOUR);
  assert.is(level(), NEW);
});

for (const hasRecord of [true, false])
  test(`the day ends for a script that exits as soon as it serves, ${hasRecord ? "with" : "without"} an old record`, () => {
    const { builds, boot, world, pass, level } = cluster("a");
    world.kill("a");
    if (!hasRecord) world.node("a").disk.result = undefined;
    builds.set("a", { level: NEW });
    boot("a");
    world.until("the node serves", () => world.node("a").core.acceptsRequests);
    pass(DAY);
    assert.is(level(), NEW);
  });

test("a restart repeats the log line only in a process that lasts", () => {
  const { deploy, pass, world } = cluster("a");
  const warnings = () =>
    world
      .node("a")
      .happened.splice(0)
      .filter(({ event }) => event === "warning").length;
  deploy({ level: NEW });
  assert.is(warnings(), 1);
  pass(HOUR);
  assert.is(warnings(), 0);
  world.run(130_000);
  assert.is(warnings(), 1);
});

test("an empty cluster starts at the newest versions", () => {
  const { level, report } = cluster("abc", NEW);
  assert.equal([level(), report().notes], [NEW, []]);
});

test("one holding member keeps all from promising, but joins a cluster that has switched", () => {
  const { deploy, world, settle, level, report } = cluster("abc");
  deploy({ level: NEW, upgradeAfterMs: Infinity }, "c");
  deploy({ level: NEW, upgradeAfterMs: 0 }, "ab");
  for (const id of "abc") assert.equal(world.node(id).disk.machines?.promised, []);
  world.kill("c");
  settle();
  assert.is(level(), NEW);
  deploy({ level: NEW, upgradeAfterMs: Infinity }, "c");
  assert.equal([level("c"), report().notes], [NEW, []]);
});

test("the cluster waits for an absent node, but not for ever", () => {
  const { deploy, world, level } = cluster("abc");
  deploy({ level: NEW, upgradeAfterMs: 5000 }, "ab");
  world.run(6000);
  deploy({ level: NEW, upgradeAfterMs: 5000 }, "c");
  world.kill("c");
  world.run(4900);
  assert.is(level(), PREVIOUS);
  world.until("the switch", () => level() === NEW);
});

test("restarts neither end the wait for an absent node nor begin it again", () => {
  const { deploy, pass, settle, world, level } = cluster("abc");
  deploy({ level: NEW }, "ab");
  pass(2 * DAY);
  deploy({ level: NEW }, "c");
  world.kill("c");
  settle();
  for (const expected of [PREVIOUS, PREVIOUS, NEW]) {
    pass(9 * HOUR);
    assert.is(level(), expected);
  }
});

test("a wall clock that is corrected neither ends the wait nor makes it endless", () => {
  const { deploy, setClocks, pass, settle, level, world } = cluster("a");
  deploy({ level: NEW });
  setClocks(400 * DAY);
  open(world, "a");
  settle();
  pass(0);
  pass(-400 * DAY);
  assert.is(level(), PREVIOUS);
  pass(DAY);
  assert.is(level(), NEW);
});

test("status and one log line say what waits, until when, and how far back the way leads", () => {
  const { deploy, pass, report, world, date } = cluster("abc");
  const build = { level: NEW, own: 2, adds: true, upgradeAfterMs: DAY };
  deploy(build, "ac");
  pass(HOUR);
  const until = date() + DAY;
  deploy(build, "b");
  const { notes, problems } = report();
  assert.equal([notes.length, problems], [1, []]);
  const [, when] = /"added" version 1 and "own" version 2 waits until (\S+);/.exec(notes[0])!;
  assert.ok(Math.abs(Date.parse(when) - until) < 1000, when);
  assert.match(notes[0], `also to viewstamp ${ROLLBACK_FLOOR.name}`);
  const warnings = world.node("b").happened.filter(({ event }) => event === "warning");
  assert.equal(warnings, [{ event: "warning", text: notes[0] }]);
  assert.not.match(reportLines(report(), new Proxy({}, { get: () => String })).join("\n"), "failed");
  pass(DAY);
  assert.equal(report().notes, []);
  deploy({ ...build, own: 3, upgradeAfterMs: Infinity });
  assert.match(report().notes[0], /"own" version 3 waits for as long as .* to the build that ran before/);
});

test("the end of a wait is written as Date writes it", () => {
  const random = new Random(1);
  for (let count = 0; count < 500; count++) {
    const until = random.integer(0, 200_000) * DAY + random.integer(0, DAY);
    const [text] = holdTexts([{ machines: [{ name: "own", version: 2, until }] }]);
    assert.match(text, `until ${new Date(until).toISOString().slice(0, 19)}Z;`);
  }
});

test("a wait that ends beyond the range of Date is written as the last date", () => {
  const [text] = holdTexts([{ machines: [{ name: "own", version: 2, until: Number.MAX_SAFE_INTEGER }] }]);
  assert.match(text, "until +275760-09-13T00:00:00Z;");
});

test("generated deploys, rollbacks and restarts switch exactly when every node's wait is over", () => {
  const seen = new Set();
  const seeds = sample(4, 30);
  for (let seed = 0; seed < seeds; seed++) {
    const random = new Random(seed);
    const nodes = random.pick(["a", "abc"]);
    const upgradeAfterMs = random.pick([undefined, undefined, 8 * HOUR]);
    const { deploy, pass, date, builds, world, level } = cluster(nodes);
    const since = new Map<string, number>();
    for (let step = 0; step < 25 && level() === PREVIOUS; step++) {
      const id = random.pick([...nodes]);
      const action = random.pick(["deploy", "deploy", "deploy", "pass", "pass", "roll back"]);
      const own = (builds.get(id)!.own ?? 1) + Number(random.chance(0.3));
      if (action === "pass") pass(random.pick([5, 10, 15]) * HOUR);
      else deploy({ level: action === "deploy" ? NEW : PREVIOUS, own, upgradeAfterMs }, id);
      if (action === "deploy" && !since.has(id)) since.set(id, date());
      if (action === "roll back" && since.delete(id)) seen.add(`${nodes} rolled back`);
      const isOver = [...nodes].every((one) => date() - (since.get(one) ?? Infinity) >= (upgradeAfterMs ?? DAY));
      for (const one of nodes) {
        const hasPromised = featureLevel(world.node(one).disk.machines!.promised) === NEW;
        assert.equal([level(one) === NEW, hasPromised], [isOver, isOver], `seed ${seed}, step ${step}, node ${one}`);
      }
      if (isOver) seen.add(`${nodes} switched`);
    }
  }
  if (seeds === 30) assert.is(seen.size, 4);
});

test.run();
