// Stored answers stay within their budget, and the edge client acknowledges those that it has.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../mod.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { Api, keyed } from "../../hosting/http/api.ts";
import { Cluster } from "../../hosting/http/cluster.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { clientOf, loseAnswer } from "./support.ts";

onPacedClock(test);
test.after.each(cleanUp);

const doc = defineMachine({
  name: "doc",
  version: 1,
  init: () => ({ edits: 0 }),
  commands: { edit: command(v.undefined(), (state) => ({ edits: ++state.edits, text: "x".repeat(100_000) })) },
  queries: { edits: query(v.undefined(), (state) => state.edits) },
});

/** The budget is an eighth of the quota: three answers. */
const start = () => Cluster.ready(["a"], { machines: [kv, doc], maxStateBytes: 2_000_000 });

test("a caller that never acknowledges is refused long before the quota", async () => {
  const api = new Api((await start()).urls[0]!);
  const outcomes: string[] = [];
  for (const key of ["1", "2", "3", "4", "1"])
    outcomes.push(await api.outcome("POST /v1/machines/doc/edit", keyed(key)));
  assert.equal(outcomes, ["200", "200", "200", "429 TooManyKeys", "200"]);
  await api.ok("PUT /v1/kv/k", { body: "v" });
  for (const ack of ["1;other", "%", ";only-attempt", "k,".repeat(65)])
    assert.is(
      await api.outcome("POST /v1/machines/doc/edit", keyed("5", undefined, { "Idempotency-Ack": ack })),
      "400 InvalidInput",
    );
  await api.ok("POST /v1/machines/doc/edit", keyed("5", undefined, { "Idempotency-Ack": "%31, unknown" }));
});

test("the edge client never fills the budget, also with queries between its commands", async () => {
  const client = clientOf(await start(), undefined, { silenceMs: 60_000 }).machine<typeof doc>("doc");
  for (let count = 1; count <= 30; count++)
    assert.equal([(await client.edit()).edits, await client.edits()], [count, count]);
});

test("a late second attempt does not run after the acknowledgement", async () => {
  const network = (request, index: number) => (index === 0 ? loseAnswer(request) : request.pass());
  const edge = clientOf(await start(), network, { silenceMs: 60_000 });
  const client = edge.machine<typeof doc>("doc");
  await client.edit();
  await client.edit();
  const late = await edge.sent[0]!.pass({ signal: null });
  assert.equal([late.status, (await late.json()).code], [422, "IdempotencyKeyReused"]);
  assert.is(await client.edits(), 2);
});

test.run();
