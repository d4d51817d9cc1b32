// A node that receives a snapshot holds two states, so it has the least memory for dead buffers.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Snapshots } from "../../../src/kernel/replica/snapshots.ts";

test("received chunks are reported to the collector of dead buffers", () => {
  const reported = [];
  const storage = { writeSnapshot: () => ({ write: (_, done) => done(undefined) }) };
  const snapshots = new Snapshots({ storage, accept() {}, wrote: (bytes) => reported.push(bytes) } as never);
  const at = { vid: 1, seqno: 9 };
  snapshots.receive(at);
  snapshots.store(at, 0, new Uint8Array(300));
  snapshots.store(at, 1, new Uint8Array(20));
  assert.equal(reported, [300, 20]);
});

test.run();
