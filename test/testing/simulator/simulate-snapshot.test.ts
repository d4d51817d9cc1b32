// A user's machine that gives its state in slices: a replica takes them while commands go on.
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { command, defineMachine, query } from "../../../src/kernel/machine/definitions/define.ts";
import { VersionedMap } from "../../../src/kernel/util/versioned-map.ts";
import { simulate } from "../../../src/testing/simulator/simulate.ts";

/** A map in slices; what a slice holds is looked at when it is asked for, or all of it when the snapshot is. */
function sliced(slicesOf: (state: Map<string, number>) => Iterator<unknown>) {
  return defineMachine({
    name: "sliced",
    version: 1,
    init: () => new Map(Array.from({ length: 9 }, (_, index) => [`key ${index + 1}`, 0])),
    commands: {
      put: command(v.object({ key: v.string(), value: v.number() }), (state, { key, value }) => {
        state.set(key, value);
      }),
    },
    snapshot: slicesOf,
    restore: () => {
      const state = new Map<string, number>();
      return {
        chunk: (slice: unknown) => {
          const [key, value] = slice as [string, number];
          state.set(key, value);
        },
        finish: () => state,
      };
    },
  });
}

test("a snapshot that shows what has changed since it was begun is found, with what to do about it", async () => {
  const simulated = (slicesOf: (state: Map<string, number>) => Iterator<unknown>) =>
    simulate({
      machine: sliced(slicesOf),
      seeds: 3,
      workload: ({ client, random }) =>
        client.put({ key: `key ${random.integer(1, 9)}`, value: random.integer(1, 1000) }),
    });
  const { failure } = await simulated(function* (state) {
    yield* state;
  });
  assert.is(failure?.rule, 10);
  assert.match(
    failure?.text ?? "",
    /machine "sliced" differs at snapshot.*: \d+ on .* taken while commands were executing, \d+ in .* VersionedMap/,
  );
  const copied = await simulated((state) => [...state][Symbol.iterator]());
  assert.ok(copied.ok, copied.text);
});

test("a snapshot that forgets what only queries read is found", async () => {
  const { failure } = await simulate({
    machine: defineMachine({
      name: "forgetful",
      version: 1,
      init: () => ({ calls: 0, seen: 0 }),
      commands: {
        go: command(v.undefined(), (state) => {
          state.seen++;
          return ++state.calls;
        }),
      },
      queries: { seen: query(v.undefined(), ({ seen }) => seen) },
      snapshot: ({ calls }) => [calls].values(),
      restore: () => {
        const state = { calls: 0, seen: 0 };
        return { chunk: (calls: unknown) => void (state.calls = calls as number), finish: () => state };
      },
    }),
    seeds: 3,
    workload: async ({ client }) => {
      await client.go();
      await client.seen();
    },
  });
  assert.is(failure?.rule, 10);
  assert.match(
    failure?.text ?? "",
    /query seen\(\) of machine "forgetful" returned \d+ on a machine restored .*, but \d+ in a replay/,
  );
});

test("large values that are changed in place are found as small ones are", async () => {
  const large = (first: number): Uint8Array => new Uint8Array(20_000).fill(first);
  const { failure } = await simulate({
    machine: defineMachine({
      name: "large",
      version: 1,
      init: () => new VersionedMap<number, Uint8Array>(),
      commands: {
        put: command(v.object({ key: v.number(), value: v.number() }), (state, { key, value }) => {
          const bytes = state.get(key);
          if (bytes === undefined) state.set(key, large(value));
          else bytes[0] = value;
        }),
      },
      snapshot: (state) => state.snapshot(),
      restore: () => {
        const state = new VersionedMap<number, Uint8Array>();
        return { chunk: (slice: unknown) => void state.set(...(slice as [number, Uint8Array])), finish: () => state };
      },
    }),
    seeds: 5,
    workload: ({ client, random }) => client.put({ key: random.integer(1, 4), value: random.integer(1, 200) }),
  });
  assert.match(failure?.text ?? "", /taken while commands were executing/);
});

test.run();
