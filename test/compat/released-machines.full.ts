// Every machine version of a release executes generated runs as that release's source does, faults included.
//
//   node test/compat/released-machines.full.ts [RUNS [FIRST_SEED]]

import { test } from "uvu";
import { decodeReply } from "../../src/protocol/calls.ts";
import { buildOf } from "../state/build.ts";
import { describe, Replica, same } from "../state/replica.ts";
import { generate } from "../state/runs.ts";
import { buildFor } from "../state/small-limits.ts";
import { extractRelease, isAtLeast, RELEASE_NAMES } from "./release.ts";

const [runs = 1000, first = 0] = process.argv.slice(2).map(Number);

/** Why a query's input is invalid enters no log and no hash, so its wording may change. */
function comparable({ kind }, outcome) {
  const reply = kind === "query" ? decodeReply(outcome.reply) : undefined;
  return reply?.type === "failed" && reply.code === "InvalidInput" ? { ...outcome, reply: reply.code } : outcome;
}

for (const release of RELEASE_NAMES.filter((name) => isAtLeast(name, "0.5.0")))
  test(`generated runs give the replies, notices, deadlines, account and snapshots of ${release}`, async () => {
    const builds = [await buildOf(extractRelease(release)), await buildOf()];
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

test.run();
