// A cluster of real processes with a replica on each runtime. Each is once the primary that is killed.
import { test } from "uvu";
import { movePrimary } from "../../src/client/admin/admin.ts";
import { systemEnvironment as environment } from "../../src/setup/environment.ts";
import { webSocket } from "../../transports/websocket.ts";
import { oneWay } from "../harness/scenario.ts";
import { HANG_MS } from "../harness/within.ts";
import { presentRuntimes } from "../runtimes.ts";
import { underLoad } from "./load.ts";

const runtimes = presentRuntimes();
const title = `the primary is killed under load and comes back, on ${runtimes.join(", ")} in turn`;

oneWay(title, { nodes: 3, runtimes }, async (cluster, visitors) => {
  const victims = cluster.ids.slice(0, runtimes.length);
  await cluster.warmUp(...victims);
  await underLoad(visitors, async (load) => {
    for (const id of victims) {
      await movePrimary({ cluster: cluster.urls, id, environment, transport: webSocket(), timeoutMs: HANG_MS });
      await load.goesOn();
      await cluster.kill(id);
      await cluster.view(...cluster.ids.filter((other) => other !== id));
      await load.goesOn();
      await cluster.restart(id);
      await cluster.view(...cluster.ids);
    }
    await load.goesOn();
  });
  await visitors.agree(...cluster.ids);
});

test.run();
