// At feature level 1 this build runs beside 0.2.0 nodes and replays their logs, so it must compute the same bytes.
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { withSystem } from "../../src/gateway/system.ts";
import { kv } from "../../src/kv/machine.ts";
import { locks } from "../../src/locks/machine/machine.ts";
import { replicated } from "../../src/machine/replicated.ts";
import { encodeCall } from "../../src/protocol/calls.ts";
import { fc } from "../harness/properties.ts";
import { drain } from "../machine/support.ts";
import { extractRelease } from "./release.ts";

const folder = extractRelease("0.2.0");
const files = ["machine/replicated.ts", "machine/system.ts", "kv/machine.ts", "locks/machine/machine.ts"];
const modules = await Promise.all(files.map((file) => import(pathToFileURL(join(folder, "src", file)).href)));
const old = Object.assign({}, ...modules);

const name = fc.constantFrom("a", "b");
const xid = fc.integer({ min: 1, max: 4 });
const ttlMs = fc.constantFrom(150, 900);
const mode = fc.constantFrom("exclusive", "shared");
const how = fc.constantFrom("wait", "wait", "ifAvailable", "steal");
const owner = fc.constant("o");
const calls = (machine: string, inputs: Record<string, fc.Arbitrary<unknown>>) =>
  Object.entries(inputs).map(([call, input]) => input.map((one) => encodeCall(machine, call, one)));

const direct = fc.oneof(
  ...calls("kv", {
    put: fc.record(
      { key: name, value: name, ttlMs, ephemeral: fc.boolean(), fence: fc.bigInt(1n, 3n) },
      { requiredKeys: ["key", "value"] },
    ),
    increment: fc.record({ key: name }),
    delete: name,
  }),
  ...calls("locks", {
    acquire: fc.record({ name, xid, mode, how, owner, keep: fc.boolean(), ageMs: fc.constant(0) }),
    cancel: fc.record({ name, xid }),
    joinFlight: fc.record({ name, xid, retry: fc.boolean() }),
    finishFlight: fc.record({ name, xid, value: fc.constant(Uint8Array.of(1)), ttlMs }),
    leaveFlight: fc.record({ name, xid }),
  }),
);

const ticket = fc.constantFrom("t1", "t2", "t3");
const usualKey = fc.record({ name, fingerprint: fc.constantFrom("f", "f", "g"), ttlMs });
const laterKey = usualKey.map((key) => ({ ...key, budgetBytes: 1 }));
const origin = {
  subject: fc.constantFrom("", "s", "t"),
  key: fc.oneof(fc.constant(undefined), usualKey, usualKey, laterKey),
};
const of = (type: string, fields: object) => fc.record({ type: fc.constant(type), ...origin, ...fields });
const maxLeases = fc.constant(2);
const gateway = fc
  .tuple(
    fc.oneof(
      {
        weight: 3,
        arbitrary: of("acquire", { ticket, name, mode, how, owner, ttlMs, maxLeases, isLast: fc.boolean() }),
      },
      of("call", { body: fc.oneof(direct, fc.uint8Array()) }),
      of("call", { body: direct, lease: ticket }),
      of("create", { ticket, ttlMs, maxLeases }),
      of("leave", { ticket }),
      of("renew", { lease: ticket }),
      of("release", { lease: ticket }),
    ),
    fc.constantFrom(1, 1, 1, 1, 2),
  )
  .map(([command, version]) => encodeCall("~system", "gateway", command, version));

const step = fc.tuple(
  fc.constantFrom("1.1", "1.2"),
  fc.oneof(gateway, gateway, direct, fc.constantFrom("end", "tick")),
);

test("replies, notifications, deadlines and snapshots equal those of 0.2.0, also for calls of later versions", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 80, size: "max" }), (steps) => {
      const released = old.replicated(old.withSystem([old.kv, old.locks]));
      const current = replicated(withSystem([kv, locks]));
      current.begin(released.versions);
      for (const [index, [session, command]] of steps.entries()) {
        const context = { now: 100 * index, viewstamp: { vid: 2, seqno: index + 10 } };
        const [expected, actual] = [released, current].map((machine) => {
          if (command === "end") return machine.endSession(session, true, context);
          return command === "tick" ? machine.tick(context, { kind: "due" }) : machine.apply(command, session, context);
        });
        assert.equal(actual, expected);
        assert.equal(current.outstanding(session), released.outstanding(session));
        assert.is(current.nextDeadline(), released.nextDeadline());
        assert.equal(drain(current.snapshot()), drain(released.snapshot()));
      }
    }),
    { numRuns: 300 },
  );
});

test.run();
