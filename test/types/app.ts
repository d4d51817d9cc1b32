import * as v from "valibot";
import { command, defineMachine } from "viewstamp";
import { type App, open } from "viewstamp/app";
import { openTest } from "viewstamp/testing";
import { compiles, type Same, yes } from "./support.ts";

const stock = defineMachine({
  name: "stock",
  version: 1,
  init: () => ({ count: 0 }),
  commands: { add: command(v.number(), (state, by) => (state.count += by)) },
});

compiles("the handle has a typed client for each machine", async () => {
  const app = await open({ machines: [stock] });
  const count = await app.machines.stock.add(1);
  yes<Same<typeof count, number>>();
  // @ts-expect-error: the input is a number
  await app.machines.stock.add("1");
  // @ts-expect-error: there is no such machine
  app.machines.orders;
  // @ts-expect-error: a client has no data
  await open({ data: "./data" });
});

compiles("one annotation types the queues and machines of open and openTest", async () => {
  type Shop = App<{ mail: string }, { mail: number }, [typeof stock]>;
  const apps: Shop[] = [await open({ machines: [stock] }), await openTest({ machines: [stock] })];
  // @ts-expect-error: the data is a string
  await apps[0]?.jobs.add("mail", 1);
  const plain: App = await openTest({ machines: [stock] });
  await plain.close({ graceMs: 0 });
  await plain.close({ drainLocks: true });
  await plain.close({ drainLocks: "release" });
  await plain.locks.close({ drainLocks: true, graceMs: 0 });
  await Promise.resolve("SIGTERM").then(plain.locks.close.bind(plain.locks));
  await plain.locks.close.call(plain.locks);
  await plain.locks.close.bind(plain.locks)();
});

compiles("only the handles that take a subject have that option", async () => {
  const { jobs, locks, kv } = await open({});
  await kv.get("k", { subject: "ada" });
  await jobs.list("q", { consistency: "local", limit: 1 });
  // @ts-expect-error: refused at run time
  await jobs.get("q", "1", { subject: "ada" });
  // @ts-expect-error: refused at run time
  await jobs.list("q", { subject: "ada" });
  // @ts-expect-error: refused at run time
  await locks.query({ subject: "ada" });
  type Reads = "get" | "stepResult" | "list" | "counts" | "queues" | "workers" | "schedules" | "pausedGroups";
  type KeysOf<One> = One extends object ? keyof One : never;
  yes<Same<Extract<KeysOf<Parameters<(typeof jobs)[Reads]>[number]>, "subject">, never>>();
});
