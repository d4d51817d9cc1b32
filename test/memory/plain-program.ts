// Fills a plain state with one kind of entry up to a quota, reads all of it, and then runs generated handlers on it.
// Prints the heap that this took, as a share of what the quota counts.
import * as v from "valibot";
import { command, defineMachine } from "../../mod.ts";
import { collectGarbage } from "../harness/garbage.ts";
import { childrenOf, isObject, operate } from "../kernel/machine/generated-handlers.ts";
import { drain, hostAt } from "../kernel/machine/support.ts";

const ENTRIES = {
  objects: () => ({}),
  orders: () => ({ lines: [1, 2, 3].map((product) => [product, 1]) }),
  dictionaries: (id) => Object.assign(Object.create(null), { id }),
  sets: () => new Set([{}]),
  maps: () => new Map([[1, {}]]),
  dates: (id) => new Date(id),
  bytes: () => new Uint8Array(60),
  buffers: () => Buffer.from("hash"),
  friends: (id, entries) => ({ friend: entries.get(id - 1) }),
};

const [quotaBytes, level] = process.argv.slice(2).map(Number);
const heap = () => [collectGarbage(), process.memoryUsage().heapUsed][1];

function shareOf(entryOf): number {
  let code = (_state) => {};
  const init = () => ({ entries: new Map(), small: { a: [{}], b: new Map() } });
  const commands = { run: command(v.any(), (state) => code(state)) };
  const host = hostAt(defineMachine({ name: "m", version: 1, init, commands }), level);
  const run = (next) => [(code = next), host.value("m", "run")][1];
  const add = (count) =>
    run(({ entries }) => {
      for (let id = entries.size; count-- > 0; id++) entries.set(id, entryOf(id, entries));
    });
  const counted = () => [drain(host.machine.memory.measure()), host.machine.memory.bytes()][1];
  const before = heap();
  add(1000);
  for (let left = quotaBytes / counted() - 1; left >= 1; left--) add(1000);
  const read = (value, levels) => {
    if (levels > 0 && isObject(value)) for (const child of childrenOf(value)) read(child, levels - 1);
  };
  const peak = run(({ entries }) => {
    for (const entry of entries.values()) read(entry, 3);
    return heap();
  });
  for (let seed = 1; seed <= 20; seed++) run(({ small }) => void operate(small, seed));
  return (peak - before) / counted();
}

console.log(JSON.stringify(Object.entries(ENTRIES).map(([kind, entryOf]) => [kind, shareOf(entryOf)])));
