// Throughput and memory at a load that saturates a real cluster, and at ten times that load. The two alternate.
//
//   node test/bench/overload.ts
//   --seconds=8   how long each load lasts
//   --rounds=3    how often the two alternate
import { parseArgs } from "node:util";
import { columns } from "../../src/cli/output/table.ts";
import { connect, type MachineClient } from "../../src/entry/client.ts";
import { kv } from "../../src/kv/machine.ts";
import { Cluster } from "../harness/cluster.ts";
import { measureRate } from "./rates.ts";
import { residentMiB } from "./resources.ts";

const { values: options } = parseArgs({
  options: { seconds: { type: "string", default: "8" }, rounds: { type: "string", default: "3" } },
});
const CLIENTS = 25;
const IN_FLIGHT = [2_500, 25_000];
const value = "x".repeat(128);

const cluster = await Cluster.make({ nodes: 3, viewMs: 30_000 });
const clients: MachineClient<typeof kv>[] = [];
try {
  await cluster.start();
  for (let count = 0; count < CLIENTS; count++) clients.push(await connect({ cluster: cluster.urls, machine: kv }));
  const rows = [["in flight", "puts per second", "median ms", "p99 ms", "failed", "largest RSS in MiB", "view"]];
  for (let round = 0; round < Number(options.rounds); round++) {
    for (const inFlight of IN_FLIGHT) {
      let failed = 0;
      const put = (loop: number) =>
        clients[loop % CLIENTS]!.put({ key: `key ${loop % 1000}`, value }).catch(() => failed++);
      const { perSecond, medianMs, p99Ms } = await measureRate("put", inFlight, Number(options.seconds), put);
      const largest = Math.max(...cluster.ids.map((id) => residentMiB(cluster.node(id).pid)));
      const view = Math.max(...cluster.viewsSeen().map(({ vid }) => vid));
      const figures = [inFlight, perSecond, medianMs, p99Ms, failed, largest, view];
      rows.push(figures.map((figure) => figure.toFixed(0)));
    }
  }
  for (const line of columns(rows)) console.log(line);
} finally {
  await Promise.all(clients.map((client) => client.close()));
  await cluster.dispose();
}
