// What users do with errors beside catching them.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { MachineError, ViewstampError } from "../../../src/kernel/protocol/errors.ts";

test("an error can be written as JSON, with its message, and tokens as strings", () => {
  const error = new ViewstampError("LockLost", "it is lost", { data: { reason: "session", token: 2n ** 60n } });
  const { name, code, message, outcomeUnknown } = error;
  assert.equal(JSON.parse(JSON.stringify({ error })), {
    error: { name, code, message, outcomeUnknown, data: { reason: "session", token: String(2n ** 60n) } },
  });
  assert.is(error.data["token"], 2n ** 60n);
});

test("instanceof tells the two classes and their subclasses apart, and accepts no look-alike", () => {
  class Special extends ViewstampError {}
  const [plain, special] = [new ViewstampError("Closed", "closed"), new Special("Closed", "closed")];
  assert.ok(special instanceof ViewstampError && special instanceof Special);
  assert.not.ok(plain instanceof Special || plain instanceof MachineError);
  for (const other of [null, undefined, "Closed", { ...plain }, new MachineError("NO")] as unknown[])
    assert.not.ok(other instanceof ViewstampError);
});

test.run();
