// A cluster that is started again somewhere else.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect, memoryStorage, type Replica, startReplica } from "../../mod.ts";
import { kv } from "../../src/entry/kv.ts";
import { memory, memoryNetwork } from "../../transports/memory.ts";
import { PATIENT_CLIENT } from "../harness/patient.ts";

const IDS = ["a", "b", "c"];
const replicas: Replica[] = [];
const stopAll = () => Promise.all(replicas.splice(0).map((replica) => replica.stop()));

test.after.each(stopAll);

test("a cluster all of whose nodes have moved serves again at its new addresses", async () => {
  const network = memoryNetwork();
  const storages = IDS.map(() => memoryStorage());
  const clientAt = async (place: string) => {
    const cluster = Object.fromEntries(IDS.map((id) => [id, `memory://${place}-${id}`]));
    const common = { cluster, machine: kv, transport: memory(network), heartbeatMs: 50, suspectMs: 150 };
    replicas.push(...(await Promise.all(IDS.map((id, at) => startReplica({ ...common, id, storage: storages[at]! })))));
    return connect({ cluster, machine: kv, transport: memory(network), ...PATIENT_CLIENT });
  };
  await using first = await clientAt("old");
  await first.put({ key: "place", value: "old" });
  await first.close();
  await stopAll();
  await using client = await clientAt("new");
  assert.is((await client.get("place"))?.value, "old");
});

test.run();
