// Generated runs execute as they do in the source of the last release, faults included. Every run may begin at any
// version of a machine, so this covers the versions of earlier releases too.
//
//   node test/compat/released-machines.full.ts [RUNS [FIRST_SEED]]
import { test } from "uvu";
import { ROLLBACK_FLOOR } from "../../src/kernel/protocol/release.ts";
import { operate } from "../kernel/machine/generated-handlers.ts";
import { root } from "../runtimes.ts";
import { buildOf } from "../state/build.ts";
import { describe, Replica, same } from "../state/replica.ts";
import { generate } from "../state/runs.ts";
import { buildFor } from "../state/small-limits.ts";
import { recordEntries, replayEntries } from "./recorded-entries.ts";
import { comparable } from "./recorded-log.ts";
import { apiOf, recordUsers, replayUsers } from "./recorded-users.ts";
import { extractRelease, LAST_RELEASE } from "./release.ts";

// These seeds follow those of the recorded logs.
const [runs = 1000, first = 1000] = process.argv.slice(2).map(Number);
const folder = extractRelease(LAST_RELEASE);

test(`the built-in machines give the replies, notices, deadlines, account and snapshots of ${LAST_RELEASE}`, async () => {
  const builds = [await buildOf(folder), await buildOf()];
  for (let seed = first; seed < first + runs; seed++) {
    const [released, current] = builds.map((build) => new Replica(buildFor(build, seed)));
    generate(released.build, seed, (entry) => {
      const expected = released.execute(entry);
      if (current.isObsoleteQuery(entry)) return expected;
      same(
        comparable(entry, current.execute(entry)),
        comparable(entry, expected),
        () => `seed ${seed}, ${describe(entry)}`,
      );
      return expected;
    });
  }
});

test(`users' handlers agree with ${LAST_RELEASE} until the switch, and with each other after it`, async () => {
  const [released, current] = [await apiOf(folder), await apiOf(root)];
  const levels = released.NEWEST_FEATURE_LEVEL - ROLLBACK_FLOOR.featureLevel + 1;
  for (let seed = first; seed < first + runs; seed++) {
    // Eight seeds in a row make a run of each machine.
    const level = released.NEWEST_FEATURE_LEVEL - ((seed >> 3) % levels);
    replayUsers(current, recordUsers(released, level, seed, operate), operate, `seed ${seed}`);
  }
});

test(`whole logs give the replies and hashes of ${LAST_RELEASE}`, async () => {
  const [released, current] = [await apiOf(folder), await apiOf(root)];
  for (let seed = first; seed < first + runs; seed++)
    replayEntries(current, recordEntries(released, seed), `seed ${seed}`);
});

test.run();
