// Records generated runs of the built-in machines and of users' machines, with digests of what the last release computed:
//
//   node test/compat/record-log.ts
//
// The log stands for nodes that users already run. If it no longer replays, fix the code, not the log.
import { encodeValue } from "../../src/kernel/protocol/codec/values.ts";
import { buildOf } from "../state/build.ts";
import { Replica } from "../state/replica.ts";
import { generate } from "../state/runs.ts";
import { SMALL_LIMITS } from "../state/small-limits.ts";
import { saveArchive } from "./archive.ts";
import { recordEntries } from "./recorded-entries.ts";
import { operateWidely } from "./recorded-handlers.ts";
import { comparable, digestOf, logFileOf } from "./recorded-log.ts";
import { apiOf, recordUsers } from "./recorded-users.ts";
import { extractRelease, LAST_RELEASE as release } from "./release.ts";

const folder = extractRelease(release);
const [build, api] = [await buildOf(folder), await apiOf(folder)];

function record(machines: object, seed: number): object[] {
  const replica = new Replica(machines);
  const entries: object[] = [];
  generate(machines, seed, (entry) => {
    const outcome = replica.execute(entry);
    entries.push({ ...entry, digest: digestOf(comparable(entry, outcome)) });
    return outcome;
  });
  return entries;
}

const runs = (length: number, run: (seed: number) => unknown) =>
  Array.from({ length }, (_, seed) => encodeValue(run(seed)));

const plain = runs(48, (seed) => record(build, seed));
saveArchive(logFileOf(release), plain);
const small = runs(24, (seed) => record(build.small, seed));
saveArchive(logFileOf(`${release}-small`), { limits: SMALL_LIMITS, runs: small });
const users = runs(120, (seed) => recordUsers(api, api.NEWEST_FEATURE_LEVEL, seed, operateWidely));
saveArchive(logFileOf(`${release}-users`), users);
const entries = runs(24, (seed) => recordEntries(api, seed));
saveArchive(logFileOf(`${release}-entries`), entries);
