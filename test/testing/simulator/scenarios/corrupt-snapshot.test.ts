// The law: whichever chunk of the primary's snapshot is corrupt, a backup with an empty disk catches up, and no node
// stops or quarantines its data. The primary stops only if it cannot put an intact snapshot in its place.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { sample } from "../../../harness/seeds.ts";
import { start } from "./replay-stage.ts";

const snapshotsOf = ({ disk }) => [...disk.files].filter(([name]) => name.startsWith("snapshot-"));

/** An idle cluster whose primary has a snapshot of a dozen chunks, and nothing after it. */
async function idleCluster(seed) {
  const rig = await start(seed, { hasHook: false });
  const { stage, put } = rig;
  const primary = stage.node("a");
  for (let key = 0; key < 100; key++) await put(`k${key}`, 3000);
  await stage.passes(5000);
  while (primary.core.snapshot.at.seqno < primary.core.applied) await put("k", 3000).then(() => stage.passes(100));
  const events = [];
  primary.watch = (event) => events.push(event);
  const textsOf = (kind) => events.flatMap(({ event, text, error }) => (event === kind ? [text ?? error?.text] : []));
  /** `share` is the position of the bit, as a share of the file after its header. */
  const corrupt = (share) => {
    const [, file] = snapshotsOf(primary).at(-1);
    file.flip(20 + Math.floor(share * (file.length - 20)), 0);
  };
  const replaceDisk = (id) => {
    stage.kill(id);
    stage.node(id).wipe();
    stage.restart(id);
  };
  return { ...rig, primary, textsOf, corrupt, replaceDisk };
}

test("a primary replaces its corrupt snapshot, whether or not it has executed anything since", async () => {
  for (let seed = 1; seed <= sample(2, 12); seed++) {
    const { stage, put, count, primary, textsOf, corrupt, replaceDisk } = await idleCluster(seed);
    const [[corruptName]] = snapshotsOf(primary);
    const { seqno } = primary.core.snapshot.at;
    const isIdle = seed % 2 === 0;
    corrupt(stage.random.between(0, 1));
    if (!isIdle) await put("later", 1);
    replaceDisk("c");
    await stage.until("c has the state", () => stage.node("c").core?.snapshot !== undefined, 3000);
    assert.is(primary.core.snapshot.at.seqno === seqno, isIdle, `seed ${seed}`);
    await stage.writableView("abc", { primary: "a", withinMs: 5000 });
    assert.is(count("corruptSnapshotFound"), 1);
    assert.is(textsOf("warning").filter((text) => text.includes(`${corruptName} is corrupt`)).length, 1);
    assert.not.ok(primary.disk.files.has(corruptName));
    stage.cutPower("a");
    stage.restart("a");
    await stage.writableView("abc", { withinMs: 5000 });
    assert.is(stage.world.trace.counts().get("data set aside"), undefined);
  }
});

test("the new snapshot is offered at once, because its chunks may differ at the same viewstamp", async () => {
  const { stage, count, corrupt, replaceDisk } = await idleCluster(1);
  corrupt(0.9);
  replaceDisk("c");
  await stage.until("the corruption is found", () => count("corruptSnapshotFound") === 1, 3000);
  const offers = count("snapshotOffered");
  await stage.until("the next offer", () => count("snapshotOffered") > offers, 100);
});

test("a primary that is told to stop first saves the new snapshot", async () => {
  const { stage, count, primary, corrupt, replaceDisk } = await idleCluster(1);
  corrupt(0);
  replaceDisk("c");
  await stage.until("the corruption is found", () => count("corruptSnapshotFound") === 1, 3000);
  await stage.stop("a");
  stage.restart("a");
  await stage.until("a runs", () => primary.core !== undefined);
  assert.ok(primary.core.snapshot);
});

for (const [title, harm, expected] of [
  ["the disk has no space for a new snapshot", ({ primary }) => (primary.disk.fullForSnapshots = true), "no space"],
  ["a machine fails to save its state", ({ costs }) => (costs.throws = true), 'snapshot of machine "own" failed'],
])
  test(`a primary with a corrupt snapshot stops if ${title}`, async () => {
    const rig = await idleCluster(1);
    rig.corrupt(0.5);
    harm(rig);
    rig.replaceDisk("c");
    await rig.stage.until("a has stopped", () => !rig.primary.up, 3000);
    const [text] = rig.textsOf("stopped");
    assert.match(text, "is corrupt, and no new snapshot could be saved");
    assert.match(text, expected);
  });

test("a primary stops if the new snapshot is corrupt too", async () => {
  const { stage, primary, textsOf, corrupt, replaceDisk } = await idleCluster(1);
  const first = primary.core.snapshot;
  corrupt(0.5);
  replaceDisk("c");
  await stage.until("the snapshot is replaced", () => primary.core.snapshot !== first, 3000);
  corrupt(0.99);
  await stage.until("a has stopped", () => !primary.up);
  assert.match(textsOf("stopped")[0], /is corrupt$/);
});

test.run();
