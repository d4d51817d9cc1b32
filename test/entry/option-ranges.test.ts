// A range error states the range that applies, given the other options.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { CORE_NAMES, coreOptionsOf } from "../../src/kernel/replica/setup/core-options.ts";

function refusal(options: object): string {
  try {
    coreOptionsOf(options, 3, 2 ** 31, 2 ** 32);
    return "";
  } catch (error) {
    return (error as Error).message;
  }
}

for (const others of [{}, { heartbeatMs: 1000, suspectMs: 9000 }, { maxBodyBytes: 2 ** 19, maxSessionTtlMs: 900 }])
  test(`both ends of a stated range are accepted, and nothing beyond them, with ${JSON.stringify(others)}`, () => {
    for (const name of CORE_NAMES) {
      const message = refusal({ ...others, [name]: -1 });
      const [min, max] = / from (\d+) to (\d+), not -1/.exec(message)!.slice(1).map(Number);
      for (const value of [min, max]) assert.is(refusal({ ...others, [name]: value }), "", message);
      for (const value of [min - 1, max + 1]) assert.is.not(refusal({ ...others, [name]: value }), "", message);
    }
  });

test.run();
