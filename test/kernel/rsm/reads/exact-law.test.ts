// The law: every watcher ends up with what its query gives for its own caller, as if all ran again after each entry.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { fingerprintOf } from "../../../../src/kernel/protocol/fingerprint.ts";
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import { SEED, sample } from "../../../harness/seeds.ts";
import { generator, second } from "./generated-reads.ts";
import { Primary } from "./primary.ts";

const SCOPES = [undefined, () => [], () => [{ name: "secret", isPrefix: false }]];

function history(seed: number, counts) {
  const random = new Random(seed);
  const { below, pick, reads, writes } = generator(random);
  const primary = new Primary(second);
  const { machine } = primary;
  const inputs = Array.from({ length: 20 }, reads);
  const watch = () => {
    const caller = { scope: pick(SCOPES), subject: pick([undefined, "ada", "bob"]) };
    return primary.watch("read", pick(inputs), { ...caller, client: below(3), keeps: random.chance(0.8) });
  };
  const watchers = Array.from({ length: 40 }, watch);
  const expected = (watcher) =>
    fingerprintOf(machine.query(watcher.body, primary.now, watcher, undefined, undefined, 0));
  const isNew = (watcher, before) => assert.is.not(watcher.known, before, `seed ${seed}: a result is repeated`);
  const save = () => Array.from(Iterator.from(machine.snapshot()), (chunk) => chunk.slice());
  let saved = save();
  let hasUpgraded = false;

  const rare = [
    () => primary.execute("later", 1),
    () => machine.tick(primary.entry(), { kind: "due" }),
    () => machine.endSession("1.1", false, primary.entry()),
    () => primary.failOver(),
    () => (saved = save()),
    () => {
      const restoration = machine.restore();
      for (const chunk of saved) restoration.chunk(chunk);
      restoration.finish();
      primary.entry();
      // The snapshot may be of the other version.
      if (hasUpgraded) primary.refused(primary.table.upgraded());
    },
    () => {
      hasUpgraded = true;
      assert.ok(machine.upgrade(primary.versions(2), primary.entry()));
      primary.refused(primary.table.upgraded());
    },
    () => {
      const at = below(watchers.length);
      primary.leave(watchers[at]);
      watchers[at] = watch();
    },
  ];

  for (let turn = 0; turn < 100; turn++) {
    primary.now++;
    if (random.chance(0.15)) pick(rare)();
    else primary.execute("run", writes());
    pick(watchers).isPaused = true;
    // Further entries may be executed before the subscriptions get a turn, and between their slices.
    if (random.chance(0.25)) continue;
    primary.step(isNew);
    if (random.chance(0.25)) continue;
    for (const watcher of watchers) {
      watcher.isPaused = false;
      if (!primary.waiting.has(watcher.xid)) primary.ask(watcher);
    }
    do primary.settle(pick([300, 1000]), isNew);
    while (primary.table.dueAt < primary.now + 250 || watchers.some((one) => !isSettled(primary, one)));
    counts.checks += watchers.length;
    for (const watcher of watchers) assert.is(watcher.known, expected(watcher), `seed ${seed}, turn ${turn}`);
  }
  counts.runs += primary.runs;
  primary.table.cancel();
  assert.equal([primary.table.readBytes, primary.table.gauge.value, primary.table.dueAt], [0, 0, Infinity]);
}

/** Whether the primary says that the watcher has its result. */
const isSettled = ({ table }, { client, xid }) => table.unchanged(client).includes(xid);

test("live queries that run only after a write to their reads give what running them all gives", () => {
  const counts = { runs: 0, checks: 0 };
  for (let run = 0; run < sample(4, 40); run++) history(SEED * 1000 + run, counts);
  assert.ok(counts.runs < counts.checks / 4, `${counts.runs} runs for ${counts.checks} checks`);
});

test.run();
