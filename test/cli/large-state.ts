import { connect } from "../../mod.ts";
import { kv } from "../../src/services/kv/machine.ts";

/** Makes the state too large to be saved at a pause, so that a kill leaves commands to replay. */
export async function enlargeState(cluster) {
  const client = await connect({ cluster, machine: kv });
  const puts = Array.from({ length: 44 }, (_, n) => client.put({ key: `${n}`, value: new Uint8Array(100_000) }));
  await Promise.all(puts).finally(() => client.close());
}
