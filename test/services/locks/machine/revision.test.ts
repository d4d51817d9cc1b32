// `locks --watch` compares the revision across a failover, so all replicas must agree on it.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { locks } from "../../../../src/services/locks/machine/machine.ts";
import { drain, Host } from "../../../kernel/machine/support.ts";

function acquire(host: Host, xid: number): void {
  host.value("locks", "acquire", { name: "x", xid, mode: "exclusive", how: "wait", owner: "", keep: false, ageMs: 0 });
}

const restored = (host: Host): Host => new Host(locks).restore(drain(host.machine.snapshot()));
const revisionOf = (host: Host): unknown => host.ask("locks", "revision");

test("a replica that starts from a snapshot has the revision of one that replayed", () => {
  const host = new Host(locks);
  const seen = new Set([revisionOf(host)]);
  for (const xid of [1, 2, 3]) {
    acquire(host, xid);
    assert.is(revisionOf(restored(host)), revisionOf(host));
    seen.add(revisionOf(host));
  }
  assert.is(seen.size, 4);
});

test("replicas agree after the upgrade, wherever they started in version 1", () => {
  const host = new Host(locks);
  host.machine.begin([{ name: "locks", version: 1 }]);
  acquire(host, 1);
  const other = restored(host);
  for (const one of [host, other]) assert.ok(one.machine.upgrade([{ name: "locks", version: 2 }]));
  assert.is(revisionOf(other), revisionOf(host));
});

test.run();
