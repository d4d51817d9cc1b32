// Version 1 of locks runs beside released nodes and replays their logs, so it must compute the same bytes as the
// release.
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { locks, MachineError } from "../../src/entry/locks.ts";
import { replicated } from "../../src/machine/replicated.ts";
import { decodeReply, encodeCall } from "../../src/protocol/calls.ts";
import { fc } from "../harness/properties.ts";
import { drain } from "../locks/lock-log.ts";
import { buildRelease } from "./release.ts";

const old = await import(new URL("locks.js", pathToFileURL((await buildRelease()).cli)).href);

/** Today's runner recognises only today's `MachineError`. */
const translating = (command) =>
  Object.assign((...given) => {
    try {
      return command(...given);
    } catch (error) {
      throw error instanceof old.MachineError ? new MachineError(error.code, error.data) : error;
    }
  }, command);
const commands = Object.fromEntries(Object.entries(old.locks.commands).map(([name, one]) => [name, translating(one)]));

const name = fc.constantFrom("a", "b", "c");
const xid = fc.integer({ min: 0, max: 6 });
const requestOptions = {
  xid,
  mode: fc.constantFrom("exclusive", "shared"),
  owner: fc.constant("o"),
  keep: fc.boolean(),
  ageMs: fc.nat(9),
  delayMs: fc.constantFrom(0, 300),
};
const how = fc.constantFrom("wait", "wait", "ifAvailable", "steal");
const call = fc.oneof(
  { weight: 4, arbitrary: fc.tuple(fc.constant("acquire"), fc.record({ name, how, ...requestOptions })) },
  fc.tuple(fc.constant("acquireAll"), fc.record({ names: fc.uniqueArray(name), how, ...requestOptions })),
  fc.tuple(fc.constantFrom("cancel", "inquire", "leaveFlight"), fc.record({ name, xid })),
  fc.tuple(fc.constant("once"), fc.record({ key: name, id: name, ttlMs: fc.nat(500) })),
  fc.tuple(fc.constantFrom("release", "refill", "end", "tick"), fc.constant(undefined)),
);
const step = fc.tuple(fc.constantFrom("1.1", "1.2", "1.3"), call);

test("replies, notifications and snapshots equal those of the release", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 80, size: "max" }), (steps) => {
      const [released, current] = [replicated(Object.freeze({ ...old.locks, commands })), replicated(locks)];
      current.begin([{ name: "locks", version: 1 }]);
      const grants = new Map();
      for (const [index, [session, [command, generated]]] of steps.entries()) {
        const context = { now: 100 * index, viewstamp: { vid: 1, seqno: index + 1 } };
        const input = generated ?? grants.get(session);
        const [expected, actual] = [released, current].map((machine) => {
          if (command === "end") return machine.endSession(session, true, context);
          if (command === "tick") return machine.tick(context, { kind: "due" });
          return machine.apply(encodeCall("locks", command, input), session, context);
        });
        assert.equal(actual, expected);
        assert.equal(current.outstanding(session), released.outstanding(session));
        assert.equal(drain(current.snapshot()), drain(released.snapshot()));
        const token = command === "acquire" ? decodeReply(actual.reply).value?.token : undefined;
        if (token !== undefined) grants.set(session, { name: input.name, xid: input.xid, token });
      }
    }),
    { numRuns: 500 },
  );
});

test.run();
