import * as v from "valibot";
import { command, defineMachine } from "viewstamp";
import { type EdgeClient, edgeClient } from "viewstamp/edge";
import { entriesOf, type KvEntry } from "viewstamp/kv";
import { compiles, type Same, yes } from "./support.ts";

compiles("a machine is called by its type", async () => {
  const stock = defineMachine({
    name: "stock",
    version: 1,
    init: () => ({ count: 0 }),
    commands: { add: command(v.number(), (state, by) => (state.count += by)) },
  });
  const calls = edgeClient({ cluster: "a:1" }).machine<typeof stock>("stock");
  const count = await calls.add(2);
  yes<Same<typeof count, number>>();
  // @ts-expect-error: the input is a number
  await calls.add("1");
  // @ts-expect-error: there is no such call
  await calls.missing();
  await calls.add(2, { subject: "ada" });
  // @ts-expect-error: an edge client has no stores
  await calls.add(2, { optimistic() {} });
});

compiles("a fake written for 0.3.0 needs none of the later calls", async () => {
  const real = edgeClient({ cluster: "a:1" });
  const { locks, kv, machine, jobs } = real;
  const clients: EdgeClient[] = [real, { locks, kv, machine, jobs: { add: jobs.add, get: jobs.get } }];
  for (const client of clients) await client.jobs.add("mail", 1);
  await jobs.send("mail", "1", "approved");
  await real.commit({});
});

compiles("entriesOf takes the edge client's keys", async () => {
  for await (const entry of entriesOf(edgeClient({ cluster: "a:1" }).kv)) yes<Same<typeof entry, KvEntry>>();
});
