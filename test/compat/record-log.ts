// Records generated runs of all built-in machines, with a digest of what a release computed for each entry:
//
//   node --import tsx test/compat/record-log.ts VERSION
//
// The log stands for nodes that users already run. If it no longer replays, fix the code, not the log.
import { writeFileSync } from "node:fs";
import { brotliCompressSync, constants } from "node:zlib";
import { encodeValue } from "../../src/protocol/codec/values.ts";
import { buildOf } from "../state/build.ts";
import { Replica } from "../state/replica.ts";
import { generate } from "../state/runs.ts";
import { digestOf, logFileOf } from "./recorded-log.ts";
import { extractRelease, type ReleaseName } from "./release.ts";

const RUNS = 70;

const release = process.argv[2] as ReleaseName;
const build = await buildOf(extractRelease(release));
const runs = Array.from({ length: RUNS }, (_, seed) => {
  const replica = new Replica(build);
  const entries: object[] = [];
  generate(build, seed, (entry) => {
    const outcome = replica.execute(entry);
    entries.push({ ...entry, digest: digestOf(outcome) });
    return outcome;
  });
  return encodeValue(entries);
});
const params = { [constants.BROTLI_PARAM_QUALITY]: 9 };
writeFileSync(logFileOf(release), brotliCompressSync(encodeValue(runs), { params }));
