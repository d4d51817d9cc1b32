import { open } from "viewstamp";
import { kv } from "viewstamp/kv";

export async function machinesAndTheNodeAreTyped(): Promise<string | undefined> {
  const app = await open({ data: "data", listen: 7001, machines: [kv], machinesUrl: new URL("file:///kv.js") });
  await app.machines.kv.put({ key: "k", value: "v" });
  // @ts-expect-error the machine was not listed
  app.machines.stock;
  // @ts-expect-error a client has no node
  app.node.id;
  // @ts-expect-error `open` never waits for the cluster
  await open({ lazy: true });
  return (await app.node?.status())?.thread;
}

export async function theFunctionOfExitOnStopMayUseTheHandle(): Promise<void> {
  const app = await open({ data: "data", replace: true, exitOnStop: stopServing });
  async function stopServing() {
    await app.kv.delete("k");
  }
  await open({ exitOnStop: true });
  // @ts-expect-error the function was called instead of passed
  await open({ exitOnStop: stopServing() });
}
