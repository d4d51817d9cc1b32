// An HTTP caller learns which field a schema refused, whatever the library and whatever its rights.
import { type } from "arktype";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import * as z from "zod";
import { command, defineMachine, issueCredential, query } from "../../../mod.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { Api } from "./api.ts";
import { Cluster } from "./cluster.ts";

onPacedClock(test);
test.after.each(cleanUp);

const secret = "0123456789abcdef0123456789abcdef";
const names = ({ sku }: { sku: string }) => [sku];
const schemas = {
  valibot: v.object({ sku: v.string(), amount: v.number() }),
  zod: z.object({ sku: z.string(), amount: z.number() }),
  arktype: type({ sku: "string", amount: "number" }),
};
const stock = defineMachine({
  name: "stock",
  version: 1,
  init: () => ({}),
  commands: Object.fromEntries(
    Object.entries(schemas).map(([name, schema]) => [name, command(schema, () => 1, { names })]),
  ),
  queries: { count: query(schemas.zod, () => 1, { names }) },
});

test("with a right to the whole machine or to a prefix, the answer is InvalidInput and names the field", async () => {
  const cluster = await Cluster.ready(["a"], { secret, machines: [stock] });
  const login = async (right: string) =>
    new Api(cluster.urls[0]!, await issueCredential({ secret, subject: "s", rights: [right], ttlMs: 600_000 }));
  const invalid = { body: { sku: "app/1", amount: "three" } };
  for (const api of await Promise.all(["admin", "stock:write:*", "stock:write:app/*"].map(login)))
    for (const call of [...Object.keys(schemas), "count"]) {
      const { status, json } = await api.send(`POST /v1/machines/stock/${call}`, invalid);
      assert.equal([status, json.code], [400, "InvalidInput"]);
      assert.match(json.message, `input of stock.${call} at amount: `);
    }
  assert.is(await (await login("kv:write:*")).outcome("POST /v1/machines/stock/zod", invalid), "403 Forbidden");
});

test("a number that parsing would change is refused, and the command does not run", async () => {
  const cluster = await Cluster.ready(["a"], { machines: [stock] });
  for (const amount of ["1234567890123456789", "1e400"]) {
    const body = `{"sku":"1","amount":${amount}}`;
    const response = await fetch(`${cluster.urls[0]!.replace("ws", "http")}/v1/machines/stock/zod`, {
      method: "POST",
      body,
    });
    assert.is(response.status, 400);
    assert.match(await response.text(), amount);
  }
});

test.run();
