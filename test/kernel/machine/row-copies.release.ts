import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, Table } from "../../../mod.ts";
import { collectGarbage } from "../../harness/garbage.ts";
import { hostAt } from "./support.ts";

if (!("Bun" in globalThis || "Deno" in globalThis))
  test("a command that reads or rewrites a large table does not keep its copies of the rows", () => {
    const row = { bytes: new Uint8Array(4000), slots: Array(4000).fill(null) };
    const init = () => ({ rows: new Table(Array.from({ length: 2000 }, (_, key) => [key, row])) });
    const heap = () => {
      collectGarbage();
      return process.memoryUsage().heapUsed;
    };
    const walk = ({ rows }, rewrites) => {
      const before = heap();
      for (const [key, copy] of rows) if (rewrites) rows.set(key, copy);
      return heap() - before;
    };
    const host = hostAt(defineMachine({ name: "box", version: 1, init, commands: { run: command(v.any(), walk) } }));
    // All copies together take more than 60 MB.
    for (const rewrites of [false, true]) assert.ok(host.value("box", "run", rewrites) < 25e6);
  });

test.run();
