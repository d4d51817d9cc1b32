// Which commands may wait to share a commit: only those that can neither be granted nor cause a notification.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeCall } from "../../../../src/kernel/protocol/calls.ts";
import { locks } from "../../../../src/services/locks/machine/machine.ts";
import { Host } from "../../../kernel/machine/support.ts";

const plain = { name: "x", xid: 1, mode: "exclusive", how: "wait", owner: "", keep: false, ageMs: 0 };

function heldAs(holder: object): Host {
  const host = new Host(locks);
  host.value("locks", "acquire", { ...plain, ...holder }, "1.2");
  return host;
}

function canWait(host: Host, input: unknown, command = "acquire"): boolean | undefined {
  return host.machine.canWait?.(encodeCall("locks", command, input));
}

test("a request behind an exclusive holder can wait for a shared commit", () => {
  for (const mode of ["exclusive", "shared"]) assert.is(canWait(heldAs({}), { ...plain, mode }), true);
});

test("a request for a free, shared or cached lock cannot wait for a shared commit", () => {
  for (const holder of [{ name: "y" }, { mode: "shared" }, { keep: true }])
    assert.is(canWait(heldAs(holder), plain), false);
});

test("ifAvailable, steal and other commands cannot wait for a shared commit", () => {
  const host = heldAs({});
  for (const how of ["ifAvailable", "steal"]) assert.is(canWait(host, { ...plain, how }), false);
  for (const command of ["release", "cancel", "constructor", "none"]) assert.is(canWait(host, plain, command), false);
});

test("malformed input is no fault of the machine", () => {
  const host = heldAs({});
  for (const input of [undefined, null, 7, "x", { how: "wait", name: 7 }]) assert.is(canWait(host, input), false);
  for (const bytes of [
    new Uint8Array(0),
    encodeCall("locks", "acquire", plain).slice(0, -2),
    encodeCall("kv", "put", 1),
  ])
    assert.is(host.machine.canWait?.(bytes), false);
  assert.equal(host.faults, []);
});

test.run();
