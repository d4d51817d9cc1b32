// The search for a missing `await` must cost little, and must not disturb a call that is right.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { awaitHint, isPromise } from "../../../src/kernel/protocol/option-checks.ts";

test("the search looks at a bounded part of a long list, and ends in a cycle", () => {
  let looks = 0;
  const rows = new Proxy(Array(100_000).fill(0), {
    getOwnPropertyDescriptor(target, key) {
      looks++;
      return Reflect.getOwnPropertyDescriptor(target, key);
    },
  });
  assert.is(awaitHint({ rows }), "");
  assert.ok(looks <= 1000, `${looks} looks`);
  assert.match(awaitHint({ rows, owner: Promise.resolve() }), "await");
  const cycle = [];
  cycle.push(cycle, null);
  assert.is(awaitHint(cycle), "");
});

test("settings that throw for an unknown key are no promise", () => {
  const strict = new Proxy({}, { get: (_, key) => assert.unreachable(`no setting ${String(key)}`) });
  assert.equal([strict, null, undefined, "then", Promise.resolve()].map(isPromise), [false, false, false, false, true]);
  assert.is(awaitHint({ strict }), "");
});

test.run();
