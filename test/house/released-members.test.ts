// A program may use any member of a released type. Additions pass; if this fails, restore the member.
import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { publicMembers, RELEASED_MEMBERS } from "../compat/public-members.ts";
import { root } from "../runtimes.ts";

const lines = readFileSync(RELEASED_MEMBERS, "utf8").trim().split(/\r?\n/);
const current = publicMembers(
  root,
  new Map(lines.map((line) => line.split(" ")).map(([name, ...paths]) => [name, paths])),
);

function missingFrom(line: string): string[] {
  const [name, ...paths] = line.split(" ");
  const members = current.get(name);
  if (members === undefined) return [name];
  // Programs write these types, so a required member may become optional.
  const isInput = /(Options|:ClusterConnection)$/.test(name);
  return paths
    .filter((path) => !members.has(path) && !(isInput && members.has(`${path}?`)))
    .map((path) => `${name} ${path}`);
}

test("every name, member, parameter and literal of every release still exists", () => {
  assert.equal(lines.flatMap(missingFrom), []);
});

test("a removed name, member or literal, and a member that is no longer optional, are reported", () => {
  const gone = ["./locks:Gone", "./locks:Lock .gone", "./locks:Lock .token?", './locks:LockMode ="gone"'];
  assert.equal([...gone, "./locks:Lock .token", './locks:LockMode ="shared"'].flatMap(missingFrom), gone);
});

test.run();
