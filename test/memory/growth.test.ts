// What one built-in command can add to the account. account.full.ts compares that account with the heap.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { builtInMachines } from "../../src/hosting/host/machines.ts";
import { HEAP_SHARES } from "../../src/kernel/protocol/heap-shares.ts";
import { COMMIT_CALL } from "../../src/services/commit/calls.ts";
import { gatewaySchemas } from "../../src/services/gateway/calls.ts";
import { WORK_RESERVE } from "../../src/services/jobs/machine/quota/shares.ts";
import { LOCK_RESERVES } from "../../src/services/locks/machine/reserves.ts";
import { Driver } from "./driver.ts";
import { RECIPES } from "./recipes.ts";

/**
 * The most that a call with `grows: false` adds and that cannot be dropped, for each job or lock that it names. All
 * other such calls add nothing. docs/reference/limits.md says what bounds their number.
 */
const BOUNDS = {
  "viewstampJobs.configure": 9000,
  "viewstampJobs.pause": 9000,
  "viewstampJobs.pauseGroup": 3000,
  "viewstampJobs.pauseGroup: new queue": 9000,
  "viewstampJobs.work: new queue": 9000,
  "viewstampJobs.work: new worker": 2500,
  "viewstampJobs.follow": 2500,
  // The job is unpacked. test/services/jobs/packed.test.ts checks the bound on their number.
  "viewstampJobs.work: take": 4000,
  "viewstampJobs.work: last failure": 400,
  "viewstampJobs.work: sleep": 400,
  "viewstampJobs.work: wait": 400,
  "~system.gateway: call": 2000,
};

/** A retry turns what could be dropped of its job into live data. So its bound is on top of the whole account. */
const RETRY_BOUND = 400;

/** These also create a queue, or copy the data of a schedule. The primary learns of that when they are executed. */
const BEYOND_INPUT = {
  "viewstampJobs.add: new queue": 6000,
  "viewstampJobs.fire": 140_000,
  "viewstampJobs.runSchedule": 140_000,
};

test("every built-in command has a recipe", () => {
  const commands = [
    ...builtInMachines.flatMap(({ name, commands }) => Object.keys(commands).map((command) => `${name}.${command}`)),
    ...gatewaySchemas()
      .command.options.flatMap(({ entries: { type } }) => type.options ?? type.literal)
      .map((type) => `~system.gateway: ${type}`),
    `~system.${COMMIT_CALL}`,
    "~system.call",
  ];
  const covered = Object.keys(RECIPES).flatMap((title) => [title, title.split(":")[0]]);
  assert.equal(
    commands.filter((command) => !covered.includes(command)),
    [],
  );
});

for (const [title, recipe] of Object.entries(RECIPES)) {
  test(`${title} adds no more than the primary allows for`, () => {
    for (const shape of ["short", "long"]) {
      const driver = new Driver(shape);
      driver.call("viewstampJobs.work", {
        queue: driver.queue,
        worker: 1,
        outcomes: [],
        take: 0,
        host: driver.text(100),
      });
      const body = driver.encode(title.split(":")[0], recipe(driver));
      const isRetry = title.startsWith("viewstampJobs.retry");
      const bound = driver.machine.access("command", body).grows
        ? 3 * driver.machine.memory.expectedBytes(body) + 1024 + (BEYOND_INPUT[title] ?? 0)
        : isRetry
          ? RETRY_BOUND
          : (BOUNDS[title] ?? 0);
      const before = driver.account()[isRetry ? "all" : "live"];
      driver.apply(body);
      const { live } = driver.account();
      assert.ok(live - before <= bound, `with ${shape} inputs it adds ${live - before} bytes; the bound is ${bound}`);
      driver.tick(0);
      assert.ok(driver.account().all <= live, "what does not count can be dropped");
    }
  });
}

test("the lasting shares fit in the heap beside any burst, and the buffers in half as much", () => {
  const { lasting, uncounted, bursts, buffers } = HEAP_SHARES;
  const sum = (shares) => Object.values(shares).reduce((a, b) => a + b);
  // Finished jobs are packed, so their reserve lies outside the heap.
  assert.is(lasting.reserves, lasting.state * (LOCK_RESERVES.held.share + WORK_RESERVE.share));
  assert.ok(sum(lasting) + Math.max(...Object.values(bursts)) < 1);
  assert.ok(sum(lasting) + uncounted - lasting.sessions / 3 < 1);
  assert.ok(sum(buffers) < 0.5);
});

test.run();
