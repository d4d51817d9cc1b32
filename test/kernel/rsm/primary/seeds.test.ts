// The law: every handler from the switch to level 9 on draws from a seed that its own view has logged.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../../mod.ts";
import { dumpLines, dumpObjects } from "../../../../src/cli/output/log-dump.ts";
import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { decodeReply, encodeCall } from "../../../../src/kernel/protocol/calls.ts";
import { seedIn } from "../../../../src/kernel/protocol/codec/seed-body.ts";
import { featureLevel } from "../../../../src/kernel/protocol/machine-versions.ts";
import { ReplicatedState } from "../../../../src/kernel/rsm/state/state.ts";
import { withSystem } from "../../../../src/services/assembly/machines.ts";
import { kv } from "../../../../src/services/kv/machine.ts";
import { CoreCluster } from "../core-cluster.ts";
import { open, replies } from "../kit.ts";

const IDS = [..."abc"];

const v1 = defineMachine({
  name: "dice",
  version: 1,
  init: () => ({ drawn: [] }),
  commands: { roll: command(v.any(), ({ drawn }, _input, ctx) => void drawn.push(ctx.random(), Math.random())) },
  queries: { drawn: query(v.any(), ({ drawn }) => drawn) },
});
const v2 = defineMachine({ ...v1, version: 2, previous: v1, migrate: () => ({ drawn: [Math.random()] }) });

const drawnIn = (state) => decodeReply(state.query(encodeCall("dice", "drawn", 0))).value;

/** Two clusters that differ in `entropy` differ in nothing else. */
function cluster(entropy: number, machines = [v1], level = 9) {
  const build = { machines, level };
  const machine = () => replicated(withSystem(build.machines, build.level));
  const world = new CoreCluster(IDS, { upgradeAfterMs: 0 }, 7, {}, machine, entropy);
  const primary = () => IDS.find((id) => world.node(id).up && world.node(id).core.acceptsRequests);
  const stateOf = (id = primary()) => world.node(id).core.state;
  const serves = () => world.until("a primary serves", () => primary() !== undefined, 20_000);
  serves();
  const session = open(world, "a", 600_000);
  let number = 0;
  const send = () => {
    const request = { session, number: ++number, acknowledgedThrough: 0, skip: false };
    world.client(primary(), { type: "request", ...request, body: encodeCall("dice", "roll", 0) });
  };
  const roll = () => {
    send();
    world.until("the reply", () => replies(world, primary()).at(-1)?.number === number);
    return drawnIn(stateOf()).slice(-2);
  };
  const restartAll = () => {
    for (const id of IDS) world.kill(id);
    for (const id of IDS) world.restart(id);
  };
  const entries = () => world.node(primary()).disk.entries;
  const seeds = () => entries().flatMap(({ kind, body }) => (kind === "tick" && seedIn(body)?.toHex()) || []);
  return { world, build, machine, primary, stateOf, serves, send, roll, restartAll, entries, seeds };
}

const shareNone = (one, other) => assert.is(new Set([...one, ...other]).size, one.length + other.length);

test("each view logs a seed of its own, from the first on, and all replicas draw the same", () => {
  const drawn = [1, 2].map((entropy) => {
    const { world, stateOf, serves, roll, restartAll, seeds, entries } = cluster(entropy);
    for (let view = 0; view < 4; view++) {
      roll();
      restartAll();
      serves();
    }
    world.run(1000);
    const seeded = new Set();
    for (const { kind, vid, body } of entries())
      if (kind === "tick" && seedIn(body) !== undefined) seeded.add(vid);
      else if (kind === "command") assert.ok(seeded.has(vid), `view ${vid}`);
    assert.equal([new Set(seeds()).size, seeds().length], [seeded.size, seeded.size]);
    for (const id of IDS) assert.equal(drawnIn(stateOf(id)), drawnIn(stateOf()));
    return drawnIn(stateOf());
  });
  assert.is(drawn[0].length, 8);
  shareNone(...drawn);
});

test("level 8 logs no seed, and the switch has one for its migration and for the command right after it", () => {
  const [one, other] = [1, 2].map((entropy) => {
    const { world, build, primary, stateOf, send, roll, restartAll, seeds } = cluster(entropy, [v1], 8);
    const before = roll();
    assert.equal(seeds(), []);
    Object.assign(build, { machines: [v2], level: 9 });
    restartAll();
    const isAppended = () => {
      const log = primary() && world.node(primary()).core.log;
      return log?.upgrades.firstAfter(stateOf().appliedSeqno) !== undefined;
    };
    for (let ms = 0; !isAppended(); ms++) {
      assert.ok(ms < 20_000, "the switch is appended");
      world.run(1);
    }
    assert.is(featureLevel(stateOf().versions), 8);
    send();
    world.run(1000);
    return { before, after: drawnIn(stateOf()) };
  });
  assert.equal(one.before, other.before);
  assert.is(one.after.length, 3);
  shareNone(one.after, other.after);
});

test("a state that is restored from a snapshot draws what the original draws", () => {
  const { machine, stateOf, roll, entries } = cluster(1);
  roll();
  const restored = new ReplicatedState(machine());
  const restoration = restored.restore(stateOf().applied);
  for (const chunk of Iterator.from(stateOf().snapshot())) restoration.chunk(chunk);
  restoration.finish();
  roll();
  for (const entry of entries()) if (entry.seqno > restored.appliedSeqno) restored.apply(entry);
  assert.equal(drawnIn(restored), drawnIn(stateOf()));
});

test("a cluster without a user's machine logs no seed", () => {
  assert.equal(cluster(1, [kv]).seeds(), []);
});

test("neither a status nor a dump of the log shows the seed", () => {
  const { world, roll, entries, seeds } = cluster(1);
  roll();
  const piece = { offset: 0, bytes: 0, content: { type: "block", records: [{ kind: "append", entries: entries() }] } };
  const objects = dumpObjects("log-1", piece);
  const decoded = objects.map(({ body = "" }) => Uint8Array.fromBase64(body).toHex());
  const bytesAsHex = (_key, value) => (value instanceof Uint8Array ? value.toHex() : value);
  const shown = JSON.stringify(
    [world.node("a").core.status(), dumpLines("log-1", piece), objects, decoded],
    bytesAsHex,
  );
  assert.is(objects.filter(({ isSeed }) => isSeed).length, 1);
  assert.not.match(shown, seeds()[0]);
});

test.run();
