// Payments through `open`, on a table and on a `Map` in turns. Each reads and writes two random rows.
//
//   node test/bench/tables/rate.ts [ROWS]
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { open } from "../../../mod.ts";
import { BATCH, bank, idOf, mapBank } from "./bank.ts";

const rows = Number(process.argv[2] ?? 10_000);
const folder = mkdtempSync(join(tmpdir(), "viewstamp-tables-"));
const anyId = () => idOf(Math.floor(Math.random() * rows));
const median = (figures: number[]) => Number(figures.sort((a, b) => a - b)[figures.length >> 1].toPrecision(3));

async function perSecond(client, inFlight: number) {
  const began = performance.now();
  let count = 0;
  const loop = async () => {
    for (; performance.now() < began + 300; count++) await client.pay({ from: anyId(), to: anyId() });
  };
  await Promise.all(Array.from({ length: inFlight }, loop));
  return (1000 * count) / (performance.now() - began);
}

try {
  await using first = await open({ data: join(folder, "table"), machines: [bank] });
  await using second = await open({ data: join(folder, "map"), machines: [mapBank] });
  const [table, map] = [first.machines.bank, second.machines.mapBank];
  for (let from = 0; from < rows; from += BATCH) await Promise.all([table.create(from), map.create(from)]);
  for (const inFlight of [64, 1]) {
    const turns = [];
    while (turns.length < 25) turns.push([await perSecond(table, inFlight), await perSecond(map, inFlight)]);
    const [onTable, onMap] = [0, 1].map((side) => median(turns.map((turn) => turn[side])));
    console.log({ rows, inFlight, onTable, onMap, ratio: median(turns.map(([a, b]) => a / b)) });
  }
} finally {
  rmSync(folder, { recursive: true });
}
