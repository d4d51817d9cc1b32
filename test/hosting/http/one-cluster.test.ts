// Real nodes whose lists have an address of another cluster.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { edgeClient } from "../../../src/entry/edge.ts";
import { newestStatus, ownStatuses } from "../../../src/kernel/client/admin/newest-status.ts";
import type { ReplicaEvent } from "../../../src/kernel/replica/contract.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { freePorts } from "../../harness/ports.ts";
import { until } from "../../harness/until.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { Cluster } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const IDS = ["a", "b", "c"];
const freeUrl = async (): Promise<string> => `ws://127.0.0.1:${(await freePorts(1))[0]}`;
const statusOf = (cluster: Cluster, id: string) => cluster.replicas.get(id).status();

/** Starts one empty node with this list, and resolves with the first refusal that it gets. */
async function refused(id: string, addresses: Record<string, string>) {
  const events: ReplicaEvent[] = [];
  const cluster = new Cluster(addresses, { observer: (event) => void events.push(event) });
  await cluster.start(id);
  const rejection = () => events.find((one) => one.event === "rejected" && one.by === "them");
  return { cluster, text: (await until(() => `${id} is refused`, rejection)).text };
}

test("members, the edge client and operators keep to their cluster when another takes over an address", async () => {
  const ours = await Cluster.ready(IDS, { suspectMs: 5000 });
  await ours.replicas.get("c").stop();
  const other = new Cluster({ c: ours.addresses.c }, {});
  await other.start("c");
  await edgeClient({ cluster: other.urls }).kv.put({ key: "home", value: "other" });
  await edgeClient({ cluster: ours.urls }).kv.put({ key: "home", value: "ours" });
  for (const id of ["a", "b"]) assert.is((await ours.get(id, "/v1/kv/home")).text, "ours");
  for (let round = 0; round < 12; round++)
    assert.is((await edgeClient({ cluster: ours.urls }).kv.get("home")).value, "ours");
  const answerOf = async (id: string) => ({
    url: ours.addresses[id],
    status: await statusOf(id === "c" ? other : ours, id),
  });
  const answers = await Promise.all(IDS.map(answerOf));
  answers[2].status = { ...answers[2].status, vid: 99 };
  assert.is(newestStatus(ownStatuses(answers)).clusterId, answers[0].status.clusterId);
});

test("an empty node waits while a member with its id runs elsewhere, and replaces it once it is dead", async () => {
  const ours = await Cluster.ready(IDS, { suspectMs: 5000 });
  const before = await statusOf(ours, "a");
  const b = await freeUrl();
  const { cluster: copy, text } = await refused("b", { ...ours.addresses, b });
  assert.match(text, `a running node "b" at ${ours.addresses.b}`);
  assert.equal([(await statusOf(copy, "b")).clusterId, (await statusOf(ours, "a")).vid], ["", before.vid]);
  await ours.replicas.get("b").stop();
  const isReplaced = async () => (await statusOf(ours, "a")).members.some(({ url }) => url === b) || undefined;
  await until(() => "the new b is a member", isReplaced);
});

test("an empty node that the cluster does not know takes neither its id nor its calls", async () => {
  const ours = await Cluster.ready(["a"]);
  const { cluster: stray, text } = await refused("x", { a: ours.addresses.a, x: await freeUrl() });
  assert.match(text, "viewstamp members add");
  const { status, text: body } = await stray.get("x", "/v1/kv/home");
  assert.equal([status, JSON.parse(body).code, (await statusOf(stray, "x")).clusterId], [503, "NoQuorum", ""]);
});

test.run();
