// Which runtimes may run a node.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { checkRuntimeForNode } from "../../src/hosting/setup/runtime.ts";

test("an old Bun is refused as a WebSocket node, with the version needed", () => {
  for (const bun of ["0.8.1", "1.3.14", "1.4.2", "1.4.3-canary.1"]) {
    assert.throws(
      () => checkRuntimeForNode("wss://a:7001", { bun, node: "24.3.0" }),
      (error) =>
        error.code === "InvalidOptions" && error.message.includes(bun) && /1\.4\.4 or later/.test(error.message),
    );
  }
});

test("newer versions, other runtimes and other transports are accepted", () => {
  for (const bun of ["1.4.4", "1.4.10", "1.10.0", "2.0.0", undefined])
    assert.not.throws(() => checkRuntimeForNode("ws://a:7001", { bun, node: "20.0.0" }));
  assert.not.throws(() => checkRuntimeForNode("memory://a", { bun: "1.3.14" }));
});

test.run();
