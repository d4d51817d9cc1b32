// Version 1 of kv runs beside released nodes and replays their logs, so it must compute the same bytes as the release.

import { test } from "uvu";
import { kv } from "../../src/entry/kv.ts";
import { encodeCall } from "../../src/protocol/calls.ts";
import { fc } from "../harness/properties.ts";
import { Kv } from "../kv/support.ts";
import { drain, sameBytes } from "../machine/support.ts";
import { buildRelease } from "./release.ts";

const old = await buildRelease();

const key = fc.constantFrom("", "a", "a/1", "a/2", "\ud800", "k".repeat(4096), "k".repeat(4097), 1);
const value = fc.constantFrom(
  ...[0, 5, 1025, 40_000, 65_537].flatMap((length) => ["\u00e9".repeat(length), new Uint8Array(length)]),
  undefined,
  7,
);
const call = fc.oneof(
  fc.tuple(fc.constant("put"), fc.record({ key, value })),
  fc.tuple(fc.constant("put"), fc.record({ key, value, ttlMs: fc.constant(5) }, { requiredKeys: [] })),
  fc.tuple(fc.constant("compareAndSet"), fc.record({ key, value, version: fc.constantFrom(0, 0, 1, 2, -1, 0.5, "1") })),
  fc.tuple(fc.constantFrom("delete", "get", "increment"), key),
  fc.tuple(
    fc.constant("list"),
    fc.record({ prefix: key, after: key, limit: fc.constantFrom(0, 1, 2, 1001) }, { requiredKeys: [] }),
  ),
);

test("replies and snapshots equal those of the release, for valid and invalid calls", async () => {
  await fc.assert(
    fc.property(fc.array(call, { maxLength: 60, size: "max" }), (calls) => {
      const [released, current] = [new Kv(old.kv), new Kv(kv.previous)];
      for (const [index, [name, input]] of calls.entries()) {
        const body = encodeCall("kv", name, input);
        if (name !== "get" && name !== "list") sameBytes(current.runBytes(body), released.runBytes(body));
        // The wording of a refused query is not replicated.
        else if (released.query("kv", name, input).type === "ok")
          sameBytes(current.machine.query(body, 0), released.machine.query(body, 0));
        if (index % 20 === 10) current.restore(drain(released.machine.snapshot()));
      }
      sameBytes(current.snapshotBytes, released.snapshotBytes);
    }),
    { numRuns: 200 },
  );
});

test.run();
