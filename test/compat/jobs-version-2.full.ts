// Version 2 of the jobs machine runs on the packed store. The source of 0.4.0, which held objects, is its reference.

import { deepStrictEqual } from "node:assert";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import { encodeValue } from "../../src/protocol/codec/values.ts";
import { act, listings } from "../jobs/generated-calls.ts";
import { Replica } from "../jobs/support.ts";
import { jobsVersion } from "../jobs/versions.ts";
import { extractRelease } from "./release.ts";

const released = await import(pathToFileURL(join(extractRelease("0.4.0"), "src/jobs/machine/machine.ts")).href);

/** Queries are in no log, so every version explains its jobs as the newest does. */
const withoutReasons = ({ jobs, next }) => ({ jobs: jobs.map(({ heldBy, host, ...job }) => job), next });

test("generated calls give the replies, notices, account and snapshot bytes of 0.4.0", () => {
  for (let run = 0; run < Number(process.argv[2] ?? 100); run++) {
    const old = new Replica(released.viewstampJobs);
    let current = new Replica(jobsVersion(2));
    for (let seed = 1000 * run; seed < 1000 * run + 600; seed++) {
      // A restore also empties the cache of decoded jobs.
      if (seed % 25 === 0) current = current.restored();
      const [expected, actual] = [old, current].map((replica) => ({
        seed,
        reply: act(replica, seed, { like: current }),
        notices: replica.notices.splice(0),
        deadline: replica.deadline,
        account: [replica.state.bytes, replica.state.backlogBytes, replica.state.droppableBytes],
        shown: seed % 50 === 0 && [listings(replica).map(withoutReasons), replica.snapshot()],
      }));
      deepStrictEqual(actual, expected);
      deepStrictEqual(encodeValue(actual), encodeValue(expected), `the order of fields in step ${seed}`);
    }
  }
});

test.run();
