// Kills the primary of three nodes while many clients hold one lock each, and counts the locks that are lost.
//
//   node test/bench/lock-holders.ts
//   --holders=1000,5000   the numbers of clients, each with its own connection and session
//   --rounds=3            failovers for each number, each on a new cluster
//   --signal=SIGKILL      SIGSTOP leaves the connections open, like a machine that loses power
import { fork } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { clusterStatus } from "../../src/kernel/client/admin/admin.ts";
import { systemEnvironment } from "../../src/kernel/time/environment.ts";
import { webSocket } from "../../transports/websocket.ts";
import { bundle, printTable, startViewstamp, stopServers } from "./servers.ts";

const { values: options } = parseArgs({
  options: {
    holders: { type: "string", default: "1000,5000" },
    rounds: { type: "string", default: "3" },
    signal: { type: "string", default: "SIGKILL" },
  },
});
const PROCESSES = 2;
/** Longer than a session's TTL. */
const WATCH_MS = 13_000;
const [cli, program] = [bundle("src/cli/main.ts"), bundle("test/bench/lock-holders-program.ts")];

async function failOver(holders: number) {
  const { urls, servers } = await startViewstamp([cli]);
  const crowds = Array.from({ length: PROCESSES }, () =>
    fork(program, [urls.join(), `${holders / PROCESSES}`], { execArgv: [] }).on(
      "exit",
      (code) => code && process.exit(1),
    ),
  );
  const answers = () => Promise.all(crowds.map(async (crowd) => (await once(crowd, "message"))[0]));
  await answers();
  const nodes = await clusterStatus(urls, systemEnvironment, webSocket());
  const primary = nodes.find(({ status }) => status?.role === "primary")!;
  const killedAt = Date.now();
  servers[urls.indexOf(primary.url)]!.kill(options.signal as NodeJS.Signals);
  await sleep(WATCH_MS);
  for (const crowd of crowds) crowd.send(killedAt);
  const reports = await answers();
  for (const crowd of crowds) crowd.disconnect();
  await stopServers(servers);
  const sum = (name: string) => reports.reduce((total, report) => total + report[name], 0);
  const lastMs = Math.max(...reports.map(({ lastOpenedAt }) => lastOpenedAt)) - killedAt;
  return [holders, sum("lost"), (sum("dials") / holders).toFixed(1), (lastMs / 1000).toFixed(1)];
}

const rows = [];
for (const holders of options.holders.split(",").map(Number))
  for (let round = 0; round < Number(options.rounds); round++) rows.push(await failOver(holders));
printTable(`${options.signal} to the primary, on Node ${process.versions.node}`, [
  ["lock holders", "locks lost", "dials per client", "seconds until the last connection opened"],
  ...rows,
]);
