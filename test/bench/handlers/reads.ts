// The CPU time of handlers that read 200,000 entries of a plain state, on a release and on the checkout in turns.
//
//   node test/bench/handlers/reads.ts [RELEASE]
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as v from "valibot";
import { buildCheckout, buildRelease, type ReleaseName } from "../../compat/release.ts";

const ENTRIES = 200_000;
const BATCH = 2000;
const TURNS = 7;

/** Each build compiles its own copy, so that the engine optimizes the loops for one kind of value. */
const READS = {
  "sum over a Map": "let sum = 0; for (const order of orders.values()) sum += order.cents; return sum",
  "sum over an array": "let sum = 0; for (const order of list) sum += order.cents; return sum",
  "sum by index": "let sum = 0; for (let at = 0; at < list.length; at++) sum += list[at].cents; return sum",
  sort: "return [...orders.values()].sort((a, b) => b.cents - a.cents || a.id - b.id)",
  "JSON.stringify": "return JSON.stringify([...orders.values()])",
};

const orderOf = (id) => ({ id, customer: `customer ${id % 997}`, cents: (id * 7919) % 10_007, isPaid: id % 3 === 0 });

async function shopOn({ open, defineMachine, command, query }, data: string) {
  const reads = new Map(
    Object.entries(READS).map(([name, code]) => [name, Function("{ orders, list }", `${code} // ${data}`)]),
  );
  const fill = ({ orders, list }) => {
    for (let left = BATCH; left > 0; left--) orders.set(orders.size, orderOf(list.push(orderOf(list.length)) - 1));
  };
  const time = (state, name) => {
    const before = process.cpuUsage();
    reads.get(name)(state);
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1000;
  };
  const shop = defineMachine({
    name: "shop",
    version: 1,
    init: () => ({ orders: new Map(), list: [] }),
    commands: { fill: command(v.undefined(), fill) },
    queries: { time: query(v.string(), time) },
  });
  const app = await open({ data, machines: [shop], observer() {}, timeoutMs: 120_000 });
  for (let count = 0; count < ENTRIES; count += BATCH) await app.machines.shop.fill();
  return app;
}

const folder = mkdtempSync(join(tmpdir(), "viewstamp-reads-"));
const builds = [await buildRelease((process.argv[2] ?? "0.13.0") as ReleaseName), await buildCheckout()];
const apps = [await shopOn(builds[0], join(folder, "before")), await shopOn(builds[1], join(folder, "after"))];
for (const name of Object.keys(READS)) {
  const times = [[], []];
  for (let turn = 0; turn < TURNS; turn++)
    for (const [at, app] of apps.entries()) times[at].push(await app.machines.shop.time(name));
  const [before, after] = times.map((all) => all.sort((a, b) => a - b)[TURNS >> 1]);
  console.log(`${name}: ${before.toFixed(1)} ms, then ${after.toFixed(1)} ms, ${(after / before).toFixed(1)} times`);
}
for (const app of apps) await app.close();
rmSync(folder, { recursive: true });
