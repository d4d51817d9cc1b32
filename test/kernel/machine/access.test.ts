// The rights and the free quota that a call needs, and listings under a read scope.

import { runInNewContext } from "node:vm";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { verdictOn } from "../../../src/kernel/auth/verdict.ts";
import { checkInput } from "../../../src/kernel/machine/checks/input.ts";
import { command, defineMachine } from "../../../src/kernel/machine/definitions/define.ts";
import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { NOTHING_ON_HOLD } from "../../../src/kernel/protocol/access.ts";
import { encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { VersionedMap } from "../../../src/kernel/util/versioned-map.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { readableEntries } from "../../../src/services/kv/ranges.ts";
import { locks } from "../../../src/services/locks/machine/machine.ts";

const need = (machine: string, mode: string, name: string, isPrefix = false) => ({ machine, mode, name, isPrefix });
const declaring = (declaration?: object, more: object = { version: 1 }) =>
  defineMachine({
    name: "m",
    version: 1,
    init: () => ({}),
    commands: { run: command(v.string(), () => 0, declaration) },
    ...more,
  });
const accessTo = (machine: ReturnType<typeof declaring>, input: unknown = "x") =>
  replicated(machine).access("command", encodeCall("m", "run", input));

const writeKey = [need("kv", "write", "k")];
const KV_CALLS = [
  { kind: "command", name: "put", input: { key: "k", value: "" }, needs: writeKey, grows: true },
  { kind: "command", name: "delete", input: "k", needs: writeKey, grows: false },
  { kind: "command", name: "compareAndSet", input: { key: "k", version: 0, value: "" }, needs: writeKey, grows: true },
  { kind: "command", name: "compareAndSet", input: { key: "k", version: 1 }, needs: writeKey, grows: false },
  { kind: "query", name: "get", input: "k", needs: [need("kv", "read", "k")], grows: false },
  { kind: "query", name: "list", input: {}, needs: [], grows: false },
] as const;
const kvAccess = ({ kind, name, input }: (typeof KV_CALLS)[number]) =>
  replicated(kv).access(kind, encodeCall("kv", name, input));

test("a kv call needs the right to its key", () => {
  for (const call of KV_CALLS) assert.equal(kvAccess(call).needs, call.needs, call.name);
});

test("only kv calls that store a value are checked against the quota", () => {
  for (const call of KV_CALLS) {
    const { needs: _, ...quota } = kvAccess(call);
    assert.equal(quota, { grows: call.grows }, call.name);
  }
});

test("an undeclared, invalid or unknown call needs the whole machine", () => {
  const whole = { needs: [need("m", "write", "", true)], grows: true };
  assert.equal(accessTo(declaring()), whole);
  const invalid = { machine: "m", text: "input of m.run: Invalid type: Expected string but received 5" };
  assert.equal(accessTo(declaring({ names: () => [], grows: false }), 5), { ...whole, invalid });
  const unknown = { machine: "m", kind: "command", name: "constructor" };
  assert.equal(replicated(declaring()).access("command", encodeCall("m", "constructor", "")), { ...whole, unknown });
  assert.equal(replicated(kv).access("command", encodeCall("m", "run", "")), whole);
});

test("only a caller with a right in the machine is told that a call is unknown", () => {
  const refusal = (machine: string, name: string) => {
    const access = replicated(declaring()).access("command", encodeCall("m", name, "x"));
    return verdictOn({ subject: "ada", rights: [need(machine, "write", "a")] }, access, NOTHING_ON_HOLD).text;
  };
  assert.is(refusal("m", "rnu"), 'machine "m" has no command "rnu"');
  assert.match(refusal("m", "run"), 'lacks the right "m:write:*"');
  assert.is(refusal("other", "rnu"), refusal("other", "run"));
});

test("a declaration that fails, and a body that is not a call, need admin", () => {
  for (const names of [() => JSON.parse("{"), () => [5], () => [{}], () => "x", () => Array(1)])
    assert.equal(accessTo(declaring({ names })).needs, ["admin"]);
  assert.equal(replicated(kv).access("query", new Uint8Array([0xd0])).needs, ["admin"]);
});

test("a declaration may name prefixes, reads and admin", () => {
  const names = (name: string) => [{ prefix: name }, { name, mode: "read" }, { admin: true }];
  assert.equal(accessTo(declaring({ names })).needs, [need("m", "write", "x", true), need("m", "read", "x"), "admin"]);
});

test("before an upgrade a call needs what either version asks for", () => {
  const previous = declaring({ names: () => ["old"], grows: false });
  const machine = replicated(declaring({ names: () => ["new"] }, { version: 2, previous, migrate: () => ({}) }));
  machine.begin([{ name: "m", version: 1 }]);
  const needs = [need("m", "write", "old"), need("m", "write", "new")];
  const earlier = { machine: "m", upTo: [{ version: 1, needs: needs.slice(0, 1), isInvalid: false }] };
  assert.equal(machine.access("command", encodeCall("m", "run", "")), { needs, grows: true, earlier });
});

test("a command without names needs some write right, unless it is borrowed from a built-in machine", () => {
  assert.equal(accessTo(declaring({ names: () => [] })).needs, [{ ...need("m", "write", "", true), isAnyName: true }]);
  for (const version of [2, 3]) {
    const own = defineMachine({ ...locks, name: "locks", version, previous: locks, migrate: (state) => state });
    const { needs, invalid } = replicated(own).access(
      "command",
      encodeCall("locks", "release", { name: "a", xid: 1, token: 1n }),
    );
    assert.equal([invalid, needs], [undefined, []]);
  }
});

test("a listing gives each readable key once, in order, and stops at the end of each range", () => {
  const map = new VersionedMap<string, number>();
  for (const key of ["a", "a/1", "a/2", "ab", "b", "b/1", "b/2", "b/3", "c/1", "d"]) map.set(key, 0);
  const readable = ["c/*", "a/1", "a/*", "b", "a/*"].map((name) => ({
    name: name.replace("*", ""),
    isPrefix: name.endsWith("*"),
  }));
  const visited: string[] = [];
  const watched = {
    *entries(from: string) {
      for (const entry of map.entries(from)) {
        visited.push(entry[0]);
        yield entry;
      }
    },
  } as unknown as typeof map;
  const keys = (prefix: string, after?: string) =>
    [...readableEntries(watched, prefix, after, readable)].map(([key]) => key);
  assert.equal(keys(""), ["a/1", "a/2", "b", "c/1"]);
  assert.not.ok(visited.includes("b/2"));
  assert.equal(keys("", "a/2"), ["b", "c/1"]);
  assert.equal(keys("a/2"), ["a/2"]);
  assert.equal(keys("b/"), []);
  assert.equal([...readableEntries(map, "", undefined, [])], []);
});

test("a byte array from another realm is valid input", () => {
  assert.not.throws(() => checkInput(kv, "command", "put", { key: "k", value: runInNewContext("new Uint8Array(2)") }));
  assert.throws(() => checkInput(kv, "command", "put", { key: "k", value: runInNewContext("new Map()") }), /at value/);
});

test.run();
