import assert from "node:assert/strict";
import { test } from "node:test";
import { openTest } from "viewstamp/testing";
import { type Queues, service } from "./service.ts";

/** Each endpoint answers with the status that its URL ends in. */
async function started() {
  const app = await openTest<Queues>();
  const received: unknown[] = [];
  const hooks = await service(app, async (url, request) => {
    const response = new Response(null, { status: Number(`${url}`.slice(-3)) });
    if (response.ok) received.push(request?.body);
    return response;
  });
  const register = (key: string, status: number) => hooks.register(key, { url: `http://test/${status}`, secret: "s" });
  return { app, hooks, received, register, [Symbol.asyncDispose]: () => app.close() };
}

for (const [state, status, outageMs] of [
  ["delayed", 503, 3_600_000],
  ["failed", 503, 30 * 86_400_000],
  ["failed", 410, 0],
] as const) {
  test(`an event that is ${state} after status ${status} goes first once its endpoint is corrected`, async () => {
    await using rig = await started();
    const { app, hooks, received, register } = rig;
    await register("acme/shop", status);
    for (const event of ["1", "2", "1"]) await hooks.publish("acme/shop", event, event);
    await app.advance(outageMs);
    assert.equal((await app.jobs.get("hooks", "acme/shop/1"))?.state, state);
    assert.deepEqual((await app.jobs.get("hooks", "acme/shop/2"))?.heldBy, { key: "acme/shop", id: "acme/shop/1" });

    await register("acme/shop", 200);
    await app.drain();
    assert.deepEqual(received, ["1", "2"]);
  });
}

test("a tenant's flood is slowed and refused, and does not delay another tenant", async () => {
  await using rig = await started();
  const { app, hooks, received, register } = rig;
  for (const key of ["acme/shop", "globex/shop"]) await register(key, 200);
  for (let event = 0; event < 1020; event++) {
    await hooks.publish("acme/shop", `${event}`, "acme");
    if (event === 19) await app.drain();
  }
  await assert.rejects(hooks.publish("acme/shop", "more", "acme"), { code: "QuotaExceeded" });
  await hooks.publish("globex/shop", "1", "globex");
  await app.drain();
  assert.deepEqual(received, [...Array(20).fill("acme"), "globex"]);
});
