import { test } from "node:test";
import { transportTests } from "viewstamp/conformance";
import { tcp } from "./tcp.ts";

for (const { name, run } of transportTests({ transport: () => tcp, freshUrl: () => "tcp://127.0.0.1:0" }))
  test(name, run);
