// The first machine of the documentation as its reader would run it: three replicas with files and WebSockets, and the
// package under its public names.
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, connect, defineMachine, query, type Replica, startReplica } from "viewstamp";
import { fileStorage } from "viewstamp/storage/file";
import { webSocket } from "viewstamp/transports/websocket";
import { PATIENT_CLIENT } from "../harness/patient.ts";
import { clusterOf, newDirectory } from "../hosting/host/support.ts";

const stock = defineMachine({
  name: "stock",
  version: 1,
  init: () => new Map<string, number>(),
  commands: {
    add: command(v.object({ sku: v.string(), by: v.number() }), (state, { sku, by }) => {
      const next = (state.get(sku) ?? 0) + by;
      state.set(sku, next);
      return next;
    }),
  },
  queries: {
    count: query(v.string(), (state, sku) => state.get(sku) ?? 0),
  },
});

const replicas: Replica[] = [];
const stopAll = () => Promise.all(replicas.splice(0).map((replica) => replica.stop()));

test.after.each(stopAll);

test("the stock counts bolts on three replicas, also after all of them have been stopped", async () => {
  const [cluster, data] = [await clusterOf("a", "b", "c"), newDirectory()];
  const start = (id: string): Promise<Replica> =>
    startReplica({ id, cluster, machine: stock, storage: fileStorage(join(data, id)), transport: webSocket() });
  const startAndConnect = async () => {
    replicas.push(...(await Promise.all(Object.keys(cluster).map(start))));
    return connect({ cluster: Object.values(cluster), machine: stock, transport: webSocket(), ...PATIENT_CLIENT });
  };

  await using client = await startAndConnect();
  const added: number = await client.add({ sku: "bolt", by: 3 });
  const counted: number = await client.count("bolt");
  assert.equal([added, counted], [3, 3]);
  await client.close();
  await stopAll();

  await using later = await startAndConnect();
  assert.is(await later.count("bolt"), 3);
  assert.is(await later.add({ sku: "bolt", by: 4 }), 7);
});

test.run();
