// Every machine version of a release executes generated runs as that release's source does, faults included.
//
//   node --import tsx test/compat/released-machines.full.ts [RUNS [FIRST_SEED]]
import { test } from "uvu";
import { buildOf } from "../state/build.ts";
import { describe, Replica, same } from "../state/replica.ts";
import { generate } from "../state/runs.ts";
import { buildFor } from "../state/small-limits.ts";
import { extractRelease, isAtLeast, RELEASE_NAMES } from "./release.ts";

const [runs = 1000, first = 0] = process.argv.slice(2).map(Number);

for (const release of RELEASE_NAMES.filter((name) => isAtLeast(name, "0.5.0")))
  test(`generated runs give the replies, notices, deadlines, account and snapshots of ${release}`, async () => {
    const builds = [await buildOf(extractRelease(release)), await buildOf()];
    for (let seed = first; seed < first + runs; seed++) {
      const [released, current] = builds.map((build) => new Replica(buildFor(build, seed)));
      generate(released.build, seed, (entry) => {
        const expected = released.execute(entry);
        same(current.execute(entry), expected, () => `seed ${seed}, ${describe(entry)}`);
        return expected;
      });
    }
  });

test.run();
