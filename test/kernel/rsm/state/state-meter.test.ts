// When the state is measured, and what is assumed in between. Writes wait whenever the estimate reaches the quota.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { NOTHING_COUNTED } from "../../../../src/kernel/protocol/machine-memory.ts";
import { Slice } from "../../../../src/kernel/rsm/scheduler.ts";
import { StateMeter } from "../../../../src/kernel/rsm/state/state-meter.ts";

const QUOTA = 400e6;
const CALLEES = [{ isCounted: false }, { isCounted: false }, { isCounted: true }];

/** A state of 100 MB at log index `seqno`, which has been measured once. */
function measured(seqno: number) {
  const self = { bytes: 100e6, measurements: 0 };
  const state = {
    applied: { seqno },
    machine: {
      memory: {
        counted: () => NOTHING_COUNTED,
        calleeOf: (body) => CALLEES[body[0]],
        *measure() {
          self.measurements++;
          yield { bytes: self.bytes, work: 32 };
        },
      },
    },
  };
  const meter = new StateMeter(state, { maxStateBytes: QUOTA, maxBodyBytes: 256 * 1024 });
  const advance = (now: number) => meter.advance(now, QUOTA, () => new Slice(100));
  const execute = (count: number, kind = "command", callee = 0) => {
    for (let done = 0; done < count; done++)
      meter.executed({ kind, seqno: ++state.applied.seqno, body: new Uint8Array(20).fill(callee) });
  };
  const hasQuotaFor = (commands: number, callee = 0) =>
    meter.usage().bytes + meter.growth + commands * meter.budgetOf(CALLEES[callee]) < QUOTA;
  advance(0);
  return Object.assign(self, { meter, advance, execute, hasQuotaFor });
}

test("a node that starts with a long history does not make small commands wait", () => {
  const node = measured(1_000_000);
  node.execute(100_000);
  assert.ok(node.hasQuotaFor(1));
});

test("a node without history expects large commands", () => {
  assert.not.ok(measured(0).hasQuotaFor(2000));
});

test("one measurement of many small commands ends the caution that a bulk load has caused", () => {
  const node = measured(1_000_000);
  node.advance(1);
  node.execute(10);
  node.bytes += 10e6;
  node.advance(2000);
  node.advance(2001);
  assert.not.ok(node.hasQuotaFor(1000));
  node.execute(200);
  node.advance(2002);
  assert.ok(node.hasQuotaFor(20_000));
});

test("a bulk load's growth is not expected of another command, even one that runs beside it", () => {
  const node = measured(1_000_000);
  for (const [now, others] of [
    [2000, 0],
    [4000, 200],
  ]) {
    node.advance(now - 1999);
    node.execute(10);
    node.execute(others, "command", 1);
    node.bytes += 10e6;
    node.advance(now);
    assert.not.ok(node.hasQuotaFor(1000));
    assert.ok(node.hasQuotaFor(1_000_000, 1));
  }
});

test("commands of a machine that counts its memory add nothing to the estimate", () => {
  const node = measured(0);
  node.execute(10_000, "command", 2);
  assert.is(node.meter.growth, 0);
});

test("writes go on after an upgrade, and the migrated state is measured at once", () => {
  const node = measured(1_000_000);
  node.execute(1, "upgrade");
  node.bytes = 150e6;
  assert.ok(node.hasQuotaFor(1));
  node.advance(1);
  assert.is(node.meter.usage().bytes, 150e6);
  assert.ok(node.hasQuotaFor(100_000), "the migration's growth is not expected of commands");
});

test("far from the quota a slow snapshot is not called every few commands", () => {
  const node = measured(1_000_000);
  node.execute(100);
  for (const now of [300, 600, 2000]) node.advance(now);
  assert.is(node.measurements, 1);
  node.advance(3300);
  assert.is(node.measurements, 2);
});

test.run();
