// When a replaced incarnation counts as running again.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Liveness } from "../../../src/kernel/config/liveness.ts";
import { member } from "./views.ts";

const SUSPECT_MS = 500;

test("a burst of a replaced incarnation's old messages does not bring it back, but continued ones do", () => {
  const [old, successor] = [member("b"), member("b2")];
  const liveness = new Liveness(0, SUSPECT_MS);
  liveness.linkUp(old);
  liveness.newView([old], [successor]);
  liveness.recordContact(successor, 100);
  // This node was paused, and now reads everything that the old process sent before it died.
  for (let message = 0; message < 3; message++) liveness.recordContact(old, 5000);
  assert.not(liveness.hasReturned(successor));
  liveness.recordContact(old, 5000 + SUSPECT_MS + 1);
  assert.ok(liveness.hasReturned(successor));
});

test.run();
