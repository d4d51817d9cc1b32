// A cluster of real processes with a replica on each runtime. Each is the primary in turn, and is then killed.
// A restart costs a process, so `npm test` and `.ci/run` kill only the first.
import { test } from "uvu";
import { movePrimary } from "../../src/kernel/client/admin/admin.ts";
import { systemEnvironment as environment } from "../../src/kernel/time/environment.ts";
import { webSocket } from "../../transports/websocket.ts";
import { oneWay } from "../harness/scenario.ts";
import { sample } from "../harness/seeds.ts";
import { HANG_MS } from "../harness/within.ts";
import { presentRuntimes } from "../runtimes.ts";
import { underLoad } from "./load.ts";

/** Longer holds leave the nodes idle between grants. */
const LIGHT = { rounds: 2, holdMs: 60 };

const runtimes = presentRuntimes();
const title = `the primary is killed under load and comes back, on ${runtimes.join(", ")} in turn`;

oneWay(title, { nodes: 3, runtimes }, async (cluster, visitors) => {
  const victims = cluster.ids.slice(0, sample(1, runtimes.length));
  await cluster.warmUp(...victims);
  await underLoad(
    visitors,
    async (load) => {
      for (const id of cluster.ids) {
        await movePrimary({ cluster: cluster.urls, id, environment, transport: webSocket(), timeoutMs: HANG_MS });
        await load.goesOn();
        if (!victims.includes(id)) continue;
        await cluster.kill(id);
        await cluster.view(...cluster.ids.filter((other) => other !== id));
        await load.goesOn();
        await cluster.restart(id);
        await cluster.view(...cluster.ids);
      }
    },
    LIGHT,
  );
  await visitors.agree(...cluster.ids);
});

test.run();
