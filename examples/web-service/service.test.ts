import assert from "node:assert/strict";
import { test } from "node:test";
import { openTest } from "viewstamp/testing";
import { type Queues, service } from "./service.ts";

test("an order that is placed twice gets one receipt, once the mail provider is back", async () => {
  await using app = await openTest<Queues>();
  const sent: string[] = [];
  let isDown = true;
  const shop = service(app, async (order) => {
    if (isDown) throw new Error("the mail provider is down");
    sent.push(order);
  });

  assert.deepEqual(await Promise.all([shop.place("42"), shop.place("42")]), [true, false]);
  await app.drain();
  assert.equal(await shop.stateOf("42"), "placed");

  isDown = false;
  await app.advance(3_600_000);
  assert.equal(await shop.stateOf("42"), "confirmed");
  assert.deepEqual(sent, ["42"]);
});
