// The states in which a crash can leave a directory while it grows.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { placementOf } from "../../../src/hosting/host/placement.ts";

const member = (id, incarnation = id) => ({ id, incarnation, url: `ws://${id}:1` });
const view = (vid, ...members) => ({
  vid,
  members,
  acceptors: members,
  barred: [],
  invited: [],
  primary: members[0].id,
});
const identity = { incarnation: "own", clusterId: "cown" };
const alone = { data: "data", hostId: "host" };
const listed = { ...alone, cluster: ["a", "b", "c"].map((id) => member(id)) };

test("the renaming view follows a view that was accepted but not yet stored as decided", () => {
  const self = member("single", "own");
  const stored = { identity, view: view(4, self), accepted: { value: view(5, self) } };
  assert.equal(placementOf({ ...listed, id: "b" }, stored).renaming, view(6, member("b", "own")));
});

test("a node that has accepted a second member is no longer single", () => {
  const self = member("a", "own");
  const stored = { identity, view: view(4, self), accepted: { value: view(5, self, member("b")) } };
  assert.throws(() => placementOf(alone, stored), /belongs to a cluster \(a, b\)/);
  assert.is(placementOf({ ...listed, id: "c" }, stored).renaming, undefined);
});

test("a node that has begun to join is not single, but one that crashed in its first start is", () => {
  const joining = { incarnation: "own", clusterId: "ca" };
  for (const known of [undefined, view(3, member("a"))])
    assert.throws(() => placementOf(alone, { identity: joining, view: known }), /belongs to a cluster/);
  assert.is(placementOf(alone, { identity }).id, "single");
});

test("a node that was removed and is not listed is a client", () => {
  const stored = { identity, view: { ...view(9, ...listed.cluster), barred: ["d"] } };
  assert.is(placementOf({ ...listed, id: "d" }, stored), undefined);
});

test("a port replaces that of the node's own address", () => {
  const cluster = [{ id: "host", url: "wss://[::1]:443/path" }];
  assert.is(placementOf({ ...alone, cluster, listen: 7 }, {}).listen, "wss://[::1]:7/path");
});

test.run();
