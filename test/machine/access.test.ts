// The rights and the room that a call needs, and listings under a read scope.
import { runInNewContext } from "node:vm";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { kv } from "../../src/kv/machine.ts";
import { readableEntries } from "../../src/kv/ranges.ts";
import { command, defineMachine } from "../../src/machine/define.ts";
import { checkInput } from "../../src/machine/input.ts";
import { replicated } from "../../src/machine/replicated.ts";
import { encodeCall } from "../../src/protocol/calls.ts";
import { VersionedMap } from "../../src/util/versioned-map.ts";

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

test("kv's calls need their key, and only those that store a value grow", () => {
  const of = (kind: "command" | "query", name: string, input: unknown) =>
    replicated(kv).access(kind, encodeCall("kv", name, input));
  const needs = [need("kv", "write", "k")];
  assert.equal(of("command", "put", { key: "k", value: "" }), { needs, grows: true });
  assert.equal(of("command", "delete", "k"), { needs, grows: false });
  assert.equal(of("command", "compareAndSet", { key: "k", version: 0, value: "" }), { needs, grows: true });
  assert.equal(of("command", "compareAndSet", { key: "k", version: 1 }), { needs, grows: false });
  assert.equal(of("query", "get", "k"), { needs: [need("kv", "read", "k")], grows: false });
  assert.equal(of("query", "list", {}), { needs: [], grows: false });
});

test("an undeclared, invalid or unknown call needs the whole machine", () => {
  const whole = { needs: [need("m", "write", "", true)], grows: true };
  assert.equal(accessTo(declaring()), whole);
  const invalid = { machine: "m", text: "input of m.run: Invalid type: Expected string but received 5" };
  assert.equal(accessTo(declaring({ names: () => [], grows: false }), 5), { ...whole, invalid });
  assert.equal(replicated(declaring()).access("command", encodeCall("m", "constructor", "")), whole);
  assert.equal(replicated(kv).access("command", encodeCall("m", "run", "")), whole);
});

test("a declaration that fails, and a body that is not a call, need admin", () => {
  for (const names of [() => JSON.parse("{"), () => [5], () => [{}], () => "x"])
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
  assert.equal(machine.access("command", encodeCall("m", "run", "")), { needs, grows: true });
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
