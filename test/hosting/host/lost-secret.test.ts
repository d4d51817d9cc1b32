// Data that last required a secret gets no port without one, until allowAnonymous says so.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { startReplica } from "../../../mod.ts";
import { builtInMachines } from "../../../src/hosting/host/machines.ts";
import { fileStorage } from "../../../src/kernel/storage/file.ts";
import { rejection } from "../../harness/rejection.ts";
import { closeAll, clusterOf, newDirectory, opened, openedHere } from "./support.ts";

const secret = "5c".repeat(32);
const [none, secured, anyone] = [{}, { secret }, { allowAnonymous: true }];

const byOpen = (options) =>
  opened({ ...options, thread: false, cluster: undefined, listen: options.cluster.a }).then(closeAll);
const byReplica = async ({ data, ...options }) =>
  (await startReplica({ ...options, machines: builtInMachines, storage: fileStorage(data) })).stop();

test.after.each(closeAll);

for (const [what, ...starts] of [
  ["never had a secret", none, none],
  ["replaces its secret", secured, { secret: "6d".repeat(32) }],
  ["admitted anyone before", secured, { ...secured, ...anyone }, none],
  ["has removed its secret", secured, anyone, none],
])
  test(`a node that ${what} starts`, async () => {
    for (const start of [byOpen, byReplica]) {
      const node = { id: "a", cluster: await clusterOf("a"), data: newDirectory() };
      for (const access of starts) assert.is(await start({ ...node, ...access }), undefined);
    }
  });

test("a node that has lost its secret is refused until it is back, however either start was made", async () => {
  for (const first of [byOpen, byReplica]) {
    const node = { id: "a", cluster: await clusterOf("a"), data: newDirectory() };
    await first({ ...node, secret });
    for (const start of [byOpen, byReplica, opened, first])
      assert.match((await rejection(start(node), "InvalidOptions")).message, "last ran with a secret");
    await first({ ...node, secret });
  }
});

test("a script without a port needs no secret, and leaves the data secured", async () => {
  const node = { id: "a", cluster: await clusterOf("a"), data: newDirectory() };
  await byOpen({ ...node, secret });
  await opened({ data: node.data, thread: false }).then(closeAll);
  await rejection(byOpen(node), "InvalidOptions");
});

test("a former member that is now a client needs no secret", async () => {
  const { a, b } = await clusterOf("a", "b");
  const data = newDirectory();
  // The member is secured, but stores no view before its peer has started.
  await openedHere({ data, secret, id: "b", cluster: { a, b } });
  await closeAll();
  assert.is((await openedHere({ data, id: "b", cluster: { a } })).role, "client");
});

test.run();
