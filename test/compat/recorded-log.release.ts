// The recorded logs of every release, whole.
import { test } from "uvu";
import { buildOf } from "../state/build.ts";
import { replayEntries } from "./recorded-entries.ts";
import { operate, operateWidely } from "./recorded-handlers.ts";
import { loadLog, runsIn } from "./recorded-log.ts";
import { replayUsers } from "./recorded-users.ts";
import { isAtLeast, RELEASE_NAMES } from "./release.ts";
import { current, replayBuiltIns } from "./replay.ts";

const later = RELEASE_NAMES.filter((name) => isAtLeast(name, "0.15.0"));

// Releases 0.7.0 to 0.13.0 have the same machines.
for (const release of ["0.5.0", "0.6.0", "0.7.0", "0.14.0", ...later])
  test(`the log of ${release} gives the same replies, notices, deadlines, account and snapshots`, () =>
    replayBuiltIns(current, loadLog(release)));

for (const release of ["0.5.0", "0.6.0", "0.13.0", "0.14.0", ...later])
  test(`the log of ${release} with small limits gives the same`, async () => {
    const { limits, runs } = loadLog(`${release}-small`);
    replayBuiltIns((await buildOf(undefined, undefined, limits)).small, runs);
  });

for (const name of ["0.14.0", "0.14.0-wide", ...later])
  test(`users' handlers give the replies, states, digests and snapshots of ${name}`, () => {
    for (const [index, run] of runsIn(loadLog(`${name}-users`)))
      replayUsers(current, run, name === "0.14.0" ? operate : operateWidely, `run ${index}`);
  });

for (const release of later.filter((name) => isAtLeast(name, "0.16.0")))
  test(`subjects, random numbers, full queues and failed commands give the replies and hashes of ${release}`, () => {
    for (const [index, run] of runsIn(loadLog(`${release}-entries`))) replayEntries(current, run, `run ${index}`);
  });

test.run();
