// Node's --frozen-intrinsics turns the members of the built-in prototypes into accessors.
import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { NODE, needing } from "../../harness/needs.ts";

const PROGRAM = `
  import * as v from "valibot";
  import { command, defineMachine } from "${new URL("../../../mod.ts", import.meta.url)}";
  import { flawsOf } from "${new URL("../../../src/kernel/replica/checks/state-flaws.ts", import.meta.url)}";
  import { hostAt } from "${new URL("./support.ts", import.meta.url)}";

  const init = () => ({ map: new Map(), set: new Set(), list: [], bytes: new Uint8Array(1), date: new Date(0) });
  const add = command(v.number(), (state, item) => {
    state.map.set(item, item);
    state.set.add(item);
    state.list.push(item);
    state.bytes[0]++;
    state.date.setTime(state.date.getTime() + 1);
    return [state.map.size, state.set.size, state.list, state.bytes[0], state.date.getTime()];
  });
  const host = hostAt(defineMachine({ name: "bag", version: 1, init, commands: { add } }));
  host.value("bag", "add", 1);
  console.log(JSON.stringify([host.value("bag", "add", 2), [...flawsOf(init())]]));
`;

needing(test, NODE)("a plain state keeps its changes, and counts as plain data", () => {
  const args = ["--frozen-intrinsics", "--input-type=module", "--eval", PROGRAM];
  const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: import.meta.dirname, encoding: "utf8" });
  assert.is(stdout.trim(), JSON.stringify([[2, 2, [1, 2], 2, 2], []]), `${stdout}${stderr}`);
});

test.run();
