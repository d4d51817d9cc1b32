// Programs print the text of a warning as it is, so users' text in it is escaped.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { notifyObserver } from "../../../src/kernel/replica/contract.ts";

test("an observer gets a warning as one escaped line", () => {
  const events = [];
  notifyObserver((event) => events.push(event), { event: "warning", text: 'machine "m" failed: a\n\x1b[2J' });
  assert.equal(events, [{ event: "warning", text: 'machine "m" failed: a\\n\\u001b[2J' }]);
});

test.run();
