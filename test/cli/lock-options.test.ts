import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseArguments } from "../../src/cli/arguments.ts";
import { elect } from "../../src/cli/commands/elect.ts";
import { lock } from "../../src/cli/commands/lock.ts";
import { lockDelayOf, timesOf } from "../../src/cli/lock-options.ts";

function delayOf(flags: string, command = lock): number {
  const args = parseArguments(`door --data unused ${flags} -- true`.split(/ +/), command);
  return lockDelayOf(args, timesOf(args));
}

test("the lock delay defaults to the grace period, up to its limit, and to 0 on Windows", () => {
  for (const command of [lock, elect])
    assert.equal(
      ["", "--grace-ms 0", "--grace-ms 700", "--grace-ms 600000"].map((flags) => delayOf(flags, command)),
      process.platform === "win32" ? [0, 0, 0, 0] : [5000, 0, 700, 60_000],
    );
});

test("a given lock delay wins, and a shared lock has none", () => {
  assert.is(delayOf("--lock-delay-ms 0"), 0);
  assert.is(delayOf("--lock-delay-ms 20 --grace-ms 700"), 20);
  assert.is(delayOf("--shared --grace-ms 700"), 0);
});

test.run();
