// A node wakes up with a long log a slice at a time.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { makeEntry } from "../../../src/kernel/protocol/codec/entry-codec.ts";
import { encodeUpgrade } from "../../../src/kernel/protocol/codec/upgrade-body.ts";
import type { Entry } from "../../../src/kernel/protocol/entry.ts";
import type { DurableState } from "../../../src/kernel/protocol/storage.ts";
import { ORIGIN } from "../../../src/kernel/protocol/view.ts";
import { type Booted, boot } from "../../../src/kernel/replica/boot.ts";
import { DRIVER_LIMITS } from "../../../src/kernel/replica/contract.ts";
import { run } from "../../../src/kernel/storage/steps.ts";

const COUNT = 100_000;
const MOST_PER_TURN = 20_000;

test("a long log is scanned in slices for changes of machine versions, and none is missed", () => {
  let looks = 0;
  const entryAt = (index: number): Entry => {
    const isUpgrade = index % 9_999 === 0;
    const entry = {
      ...makeEntry({
        ...{ vid: 1, seqno: index + 1, time: 1, session: ORIGIN, number: 0, acknowledgedThrough: 0 },
        ...{ kind: "tick", body: encodeUpgrade({ from: [], to: [{ name: "m", version: 1 }] }) },
      }),
    };
    Object.defineProperty(entry, "kind", {
      get: () => {
        looks++;
        return isUpgrade ? "upgrade" : "tick";
      },
    });
    return entry;
  };
  const durable: DurableState = {
    ...{ identity: { incarnation: "i", clusterId: "c" }, machines: undefined, setAside: undefined, view: undefined },
    ...{ promised: undefined, accepted: undefined, level: undefined, snapshot: undefined, base: ORIGIN },
    entries: Array.from({ length: COUNT }, (_, index) => entryAt(index)),
  };
  const turns: (() => void)[] = [];
  const environment = { now: () => 0, afterIteration: (callback: () => void) => turns.push(callback) };
  let booted: Booted | undefined;
  const setup = { id: "a", environment, limits: DRIVER_LIMITS, options: {} };
  run(boot({ setup, machine: { build: { supported: [{ name: "m", versions: [1] }] } } }, durable), (_error, result) => {
    booted = result;
  });
  for (let turn = turns.shift(); ; turn = turns.shift()) {
    assert.ok(looks <= MOST_PER_TURN, `${looks} in a turn`);
    looks = 0;
    if (turn === undefined) break;
    turn();
  }
  assert.equal(
    booted?.upgrades.map(({ seqno }) => seqno),
    Array.from({ length: 11 }, (_, index) => index * 9_999 + 1),
  );
});

test.run();
