// The law: whichever file of a single node is corrupt or missing, and however often a start has failed since, a
// recovery with the last deploy's code keeps every order as it was. Only a fault in the log may lose the orders after
// the snapshot.

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, connect, defineMachine, startReplica } from "../../../mod.ts";
import { clusterFromSalvage } from "../../../src/cli/offline/new-cluster.ts";
import { salvage } from "../../../src/cli/offline/salvage.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { ReplicatedState } from "../../../src/kernel/rsm/state/state.ts";
import { viewstampOfState } from "../../../src/kernel/rsm/state/state-chunks.ts";
import { logStorage } from "../../../src/kernel/storage/log-storage.ts";
import { runAsync } from "../../../src/kernel/storage/steps.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { memory } from "../../../transports/memory.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { rejection } from "../../harness/rejection.ts";
import { sample } from "../../harness/seeds.ts";
import { CrashDisk } from "../../kernel/storage/crash-disk.ts";
import { close, open } from "../../kernel/storage/drive.ts";

const SEEDS = sample(2, 10);
const url = "memory://a";
let ids = 0;
const randomId = () => `${++ids}`.padStart(16, "0");
const storageOn = (disk, segmentBytes?) =>
  logStorage({ disk, randomId, defer: queueMicrotask, segmentBytes, keepsPrevious: true });
const tenfold = (prices) => prices.map((price) => 10 * price);

const shopOf = (version, price, previous?) =>
  defineMachine({
    name: "shop",
    version,
    init: () => [],
    commands: { sell: command(v.null(), (prices) => prices.push(price)) },
    ...(previous && { previous, migrate: tenfold }),
  });

/**
 * Each deploy restarts, edits or upgrades the shop, and has only the versions that it needs. The last run may be
 * killed.
 */
async function history(random) {
  const disk = new CrashDisk();
  const segmentBytes = random.pick([300, 1500, 1_000_000]);
  const transport = memory();
  const start = (machine) =>
    startReplica({ id: "a", cluster: { a: url }, machine, transport, storage: storageOn(disk, segmentBytes) });
  let [version, price, prices, shop] = [1, 1, [], shopOf(1, 1)];
  const sell = async () => {
    await using _node = await start(shop);
    await using client = await connect({ cluster: url, transport, machine: shop });
    for (let count = random.integer(1, 5); count > 0; count--) assert.is(await client.sell(null), prices.push(price));
    return disk.contents;
  };
  await sell();
  for (let deploys = random.integer(0, 5); deploys > 0; deploys--) {
    if (random.chance(0.3)) assert.is((await rejection(start(shopOf(version + 1, 0)))).code, "WrongMachine");
    const change = random.pick(["restart", "edit", "edit", "upgrade"]);
    const previous = change === "upgrade" ? shopOf(version++, price) : undefined;
    if (previous) prices = tenfold(prices);
    if (change !== "restart") price++;
    shop = shopOf(version, price, previous);
    await sell();
  }
  const saved = prices.length;
  const files = random.chance(0.4) ? await sell() : disk.contents;
  return { files, shop, prices, saved };
}

async function recovered(disk, shop) {
  const found = await runAsync(salvage(disk, viewstampOfState));
  const [machine, restarted] = [replicated(withSystem(shop)), replicated(withSystem(shop))];
  const options = { clusterId: "new", found, member: { id: "a", incarnation: "a2", url }, skip: 1000, machine };
  const { snapshot, entries } = await runAsync(clusterFromSalvage(options));
  assert.is(entries.length, 0, "the code can replay the log");
  const restoration = new ReplicatedState(restarted).restore(snapshot.at);
  for (let index = 0; index < snapshot.count; index++) restoration.chunk(await runAsync(snapshot.chunk(index)));
  restoration.finish();
  return restarted.stateOf("shop");
}

const FAULTS = {
  missing: () => undefined,
  cut: (bytes, at) => bytes.slice(0, at),
  flipped: (bytes, at) => bytes.with(at, bytes[at] ^ 1),
};

function withFile(files, name, bytes) {
  const others = [...files].filter(([other]) => other !== name);
  return new CrashDisk(new Map(bytes === undefined ? others : [...others, [name, bytes]]));
}

onPacedClock(test);

for (let seed = 1; seed <= SEEDS; seed++)
  test(`history ${seed} is recovered with each file missing, cut or flipped`, async () => {
    const random = new Random(seed);
    const { files, shop, prices, saved } = await history(random);
    for (const [name, bytes] of files)
      for (const [fault, spoiled] of Object.entries(FAULTS)) {
        let disk = withFile(files, name, spoiled(bytes, random.integer(0, bytes.length - 1)));
        for (let starts = 0; starts <= 3; starts++) {
          const where = `${name} ${fault}, after ${starts} starts: ${[...disk.contents.keys()]}`;
          const kept = await recovered(disk, shop).catch((error) => assert.unreachable(`${where}: ${error.stack}`));
          const count = name.startsWith("log-") ? Math.max(saved, kept.length) : prices.length;
          assert.equal(kept, prices.slice(0, count), where);
          // Without its note, a quarantine is followed by another.
          if (starts === 2) disk = withFile(disk.contents, "set-aside", undefined);
          const storage = storageOn(disk);
          await open(storage);
          await close(storage);
        }
      }
  });

test.run();
