// Handles of `open` at a node that has reached `maxClients`.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { clusterStatus } from "../../../src/kernel/client/admin/admin.ts";
import { systemEnvironment } from "../../../src/kernel/time/environment.ts";
import { webSocket } from "../../../transports/websocket.ts";
import { PATIENT_NODE } from "../../harness/patient.ts";
import { until } from "../../harness/until.ts";
import { HANG_MS } from "../../harness/within.ts";
import { closeAll, clusterOf, hasMembers, newDirectory, openedHere } from "./support.ts";

const MAX_CLIENTS = 6;
/** More than all slots, the operators' included. */
const LEAKED = 30;

test.after.each(closeAll);

/** A client that left a silent node would lose its slot to one that waits. */
const opened = (options) => openedHere({ silenceMs: HANG_MS, ...options });
const nodeOptions = (more) => ({ data: newDirectory(), maxClients: MAX_CLIENTS, ...more });
const clientsOf = async ({ node }) => (await node.status()).gauges.find(({ name }) => name === "clients").value;

/** A refusal shows only in the message of a call that has timed out. */
const isRefused = ({ kv }) =>
  kv.get("k", { timeoutMs: 10 }).then(
    () => false,
    ({ message }) => message.includes(`limit of ${MAX_CLIENTS} clients`),
  );

/** Opens handles one by one, each once the one before is served or refused. Resolves to the number that are served. */
async function leak(options, count = LEAKED) {
  let served = 0;
  for (let n = 0; n < count; n++) {
    const [app, before] = [await opened(options), served];
    app.kv.get("k").then(
      () => served++,
      () => {},
    );
    await until("the handle is served or refused", () => served > before || isRefused(app));
  }
  return served;
}

for (const kind of ["cluster", "data"])
  test(`handles that are opened with ${kind} and never closed leave the operators' slots free`, async () => {
    const options = nodeOptions({ listen: 0 });
    const app = await opened(options);
    await app.kv.get("k");
    assert.is(await leak(kind === "data" ? options : { cluster: app.node.url }), MAX_CLIENTS - 1);
    assert.is(await clientsOf(app), MAX_CLIENTS);
    const [{ status }] = await clusterStatus([app.node.url], systemEnvironment, webSocket(), HANG_MS);
    assert.ok(status.active);
    await app.kv.put({ key: "k", value: "still served" });
  });

test("four handles of a process reach its full node, and a fifth once one of them has closed", async () => {
  const options = nodeOptions({ listen: 0 });
  const app = await opened(options);
  await leak({ cluster: app.node.url }, MAX_CLIENTS);
  assert.is(await leak(options, 3), 3);
  const fifth = await opened(options);
  await until("the fifth is refused", () => isRefused(fifth));
  await app.close();
  await fifth.kv.put({ key: "k", value: "v" });
});

test("an instance reaches a full primary by way of its own node", async () => {
  const cluster = await clusterOf("a", "b");
  const [a, b] = ["a", "b"].map((id) => nodeOptions({ cluster, id, ...PATIENT_NODE }));
  const apps = await Promise.all([a, b].map(opened));
  for (const app of apps) await hasMembers(app, 2);
  const { primary } = await apps[0].node.status();
  await leak({ cluster: cluster[primary] }, MAX_CLIENTS);
  await (await opened(primary === "a" ? b : a)).kv.put({ key: "k", value: "v" });
});

test("an instance reaches a full primary whichever node it asks first", async () => {
  const cluster = await clusterOf("a", "b", "c");
  const options = ["a", "b", "c"].map((id) => nodeOptions({ cluster, id, ...PATIENT_NODE }));
  const apps = await Promise.all(options.map(opened));
  for (const app of apps) await hasMembers(app, 3);
  const { primary } = await apps[0].node.status();
  await leak({ cluster: cluster[primary] }, MAX_CLIENTS);
  // Each handle begins at a random address.
  for (let n = 0; n < 12; n++) {
    const handle = await opened(options.find(({ id }) => id !== primary));
    await handle.kv.put({ key: "k", value: "v" });
    await handle.close();
  }
});

test.run();
