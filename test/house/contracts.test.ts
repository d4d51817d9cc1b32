// Every wrapper and fake of a machine must have each member of `ReplicatedMachine`, so their number has a bound.
import ts from "typescript";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { readSource } from "./source.ts";

const MAX_MEMBERS = 32;

const { tree } = readSource("src/kernel/protocol/machine.ts");

function membersOf(name: string): string[] {
  const found = tree.statements.filter(ts.isInterfaceDeclaration).find((one) => one.name.text === name);
  assert.ok(found, `${name} is an interface of that file`);
  const bases = (found.heritageClauses ?? []).flatMap(({ types }) => types.map((type) => type.getText(tree)));
  return [...found.members.map((member) => member.name.getText(tree)), ...bases.flatMap(membersOf)];
}

test(`ReplicatedMachine has at most ${MAX_MEMBERS} members`, () => {
  const members = membersOf("ReplicatedMachine");
  assert.ok(members.includes("apply") && members.includes("access"), "inherited members count");
  assert.ok(members.length <= MAX_MEMBERS, `${members.length}: ${members}`);
});

test.run();
