// During a deploy, a caller without a definition loses no new input field, and may still send one that no version knows.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../mod.ts";
import { viewstampWith } from "../../cli/support.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { PATIENT_NODE } from "../../harness/patient.ts";
import { until } from "../../harness/until.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { Api } from "./api.ts";
import { Cluster } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

function shopOf(version: number, more: object) {
  const input = v.object({ id: v.number(), ...more });
  return defineMachine({
    ...{ name: "shop", version, since: 1, init: () => ({}) },
    commands: { order: command(input, (_state, known) => known) },
    queries: { find: query(input, (_state, known) => known) },
  });
}

test("HTTP and the CLI refuse a field that only the updated node knows, and ignore one that no node knows", async () => {
  const options = { suspectMs: PATIENT_NODE.suspectMs, machines: [shopOf(1, {})], observer() {} };
  const cluster = await Cluster.ready(["a", "b", "c"], options);
  const updated = await cluster.deployToBackup([shopOf(2, { note: v.optional(v.string()) })]);
  const primary = await cluster.primary();
  await until(
    "the updated node is a member",
    async () => (await cluster.replicas.get(primary).status()).members.length === 3,
  );
  let keys = 0;
  const overHttp = (id: string, hasKey: boolean) => async (name: string, body: string) => {
    const headers = hasKey && name === "order" ? { "Idempotency-Key": `${keys++}` } : {};
    return (await new Api(cluster.addresses[id]).send(`POST /v1/machines/shop/${name}`, { body, headers })).text;
  };
  const fromCli = async (name: string, body: string) => {
    const { out, err } = await viewstampWith({ VIEWSTAMP_CLUSTER: cluster.urls.join() }, "call", `shop.${name}`, body);
    return out + err;
  };
  for (const send of [overHttp(primary, false), overHttp(updated, true), fromCli])
    for (const name of ["order", "find"]) {
      assert.equal(JSON.parse(await send(name, '{"id": 7, "junk": 1}')), { id: 7 });
      const refusal = await send(name, '{"id": 7, "junk": 1, "note": "gift"}');
      assert.match(refusal, "this call needs version 2");
      assert.not.match(refusal, "lowestVersion");
    }
});

test.run();
