// The example's transport keeps the contract.
import { test } from "uvu";
import { tcp } from "../../examples/tcp-transport/tcp.ts";
import { transportTests } from "../../src/entry/conformance.ts";

const badUrls = ["", "tcp://127.0.0.1", "tcp://127.0.0.1:70000", "ws://127.0.0.1:0"];
for (const { name, run } of transportTests({ transport: () => tcp, freshUrl: () => "tcp://127.0.0.1:0", badUrls }))
  test(name, run);

test.run();
