// The examples do what they say, when run as the README describes: their exit code tells.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { within } from "../harness/within.ts";
import { CHECK_WARNING } from "../house/samples.ts";
import { getRuntime, root } from "../runtimes.ts";

for (const name of ["simulate-your-machine", "tcp-transport", "web-service", "webhooks"]) {
  test(`examples/${name}`, async () => {
    const [binary = "", ...flags] = getRuntime("node").command;
    const example = spawn(binary, [...flags, join(root, "examples", name, "main.ts")], { stdio: "pipe" });
    let said = "";
    for (const stream of [example.stdout, example.stderr]) stream.on("data", (chunk) => (said += String(chunk)));
    try {
      const [code] = await within("it ends", once(example, "close"));
      assert.is(code, 0, said);
      assert.not.match(said, CHECK_WARNING, said);
    } finally {
      example.kill("SIGKILL");
    }
  });
}

test.run();
