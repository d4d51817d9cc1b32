// The lock machine with many thousands of waiters.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { processorMs } from "../../../harness/processor.ts";
import { LockLog } from "../lock-log.ts";
import { acquire, release, tokenIn, tokenOf } from "./support.ts";

test("a queue of tens of thousands costs each request no more than a short one", () => {
  const log = new LockLog();
  const first = tokenOf(acquire(log, "1.1"));
  const clients = ["1.2", "1.3", "1.4"];
  const begun = processorMs();
  for (let xid = 1; xid <= 10_000; xid++) for (const client of clients) acquire(log, client, { xid });
  assert.is(release(log, "1.1", first), "held");
  for (let xid = 1; xid <= 1000; xid++) {
    for (const client of clients) {
      const [told] = log.told;
      assert.equal([told?.session, told?.notice.xid, told?.notice.type], [client, xid, "granted"]);
      assert.is(release(log, client, tokenIn(told!.notice), { xid }), "held");
    }
  }
  // Scanning or copying the queue for each request would take minutes of CPU time.
  assert.ok(processorMs() - begun < 20_000, `${processorMs() - begun} ms`);
});

test("thousands of inquiries slow no other request, and are scanned once when the holder leaves", () => {
  const log = new LockLog();
  const inquired = 2000;
  const wanted = { owner: "", how: "wait", keep: true, ageMs: 0 };
  acquire(log, "1.1", { name: "all", keep: true });
  for (let xid = 1; xid <= inquired; xid++) {
    acquire(log, "1.1", { name: `one ${xid}`, xid: xid + 1, keep: true });
    const names = [`one ${xid}`, `other ${xid}`];
    log.apply("1.2", "acquireAll", { ...wanted, names, xid: 2 * xid, mode: "exclusive" });
    assert.is(log.apply("1.2", "inquire", { name: `one ${xid}`, xid: 2 * xid }), true);
    acquire(log, "1.3", { name: "all", xid, mode: "shared" });
    assert.is(log.apply("1.3", "inquire", { name: "all", xid }), true);
  }
  const begun = processorMs();
  for (let xid = 1; xid <= inquired; xid++) {
    release(log, "1.4", tokenOf(acquire(log, "1.4", { xid })), { xid });
    assert.is(log.apply("1.3", "cancel", { name: "all", xid }), "waiting");
  }
  // Looking at every inquiry for each command would take minutes of CPU time.
  assert.ok(processorMs() - begun < 20_000, `${processorMs() - begun} ms`);
});

test("one step can grant thousands of groups", () => {
  const log = new LockLog();
  const first = tokenOf(acquire(log, "1.1", { name: "all" }));
  for (let client = 2; client < 10; client++) {
    for (let xid = 1; xid <= 16_384; xid += 64) {
      const others = Array.from({ length: 63 }, (_, index) => `${client} ${xid + index}`);
      const wanted = { names: ["all", ...others], xid, mode: "shared", owner: "", how: "wait", keep: false, ageMs: 0 };
      assert.equal(log.apply(`1.${client}`, "acquireAll", wanted), { status: "queued", isOpen: false });
    }
  }
  // As arguments of one call their names would be too many for Node but not for Bun, so replicas would differ.
  assert.is(release(log, "1.1", first, { name: "all" }), "held");
  assert.is(log.told.length, 8 * 16_384);
});

test.run();
