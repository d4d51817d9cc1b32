// Records generated runs of the built-in machines and of users' machines, with digests of what a release computed:
//
//   node test/compat/record-log.ts VERSION
//
// The log stands for nodes that users already run. If it no longer replays, fix the code, not the log.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { brotliCompressSync, constants } from "node:zlib";
import { encodeValue } from "../../src/protocol/codec/values.ts";
import { buildOf } from "../state/build.ts";
import { Replica } from "../state/replica.ts";
import { generate } from "../state/runs.ts";
import { digestOf, logFileOf, usersLogFileOf } from "./recorded-log.ts";
import { recordUsers } from "./recorded-users.ts";
import { extractRelease, type ReleaseName } from "./release.ts";

const RUNS = 70;
const USERS_RUNS = 120;

const release = process.argv[2] as ReleaseName;
const folder = extractRelease(release);
const build = await buildOf(folder);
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
save(logFileOf(release), runs);

const files = ["mod.ts", "src/machine/replicated.ts", "src/gateway/system.ts"];
const modules = await Promise.all(files.map((file) => import(pathToFileURL(join(folder, file)).href)));
const api = Object.assign({}, ...modules);
save(
  usersLogFileOf(release),
  Array.from({ length: USERS_RUNS }, (_, seed) => encodeValue(recordUsers(api, api.NEWEST_FEATURE_LEVEL, seed))),
);

function save(file: string, encodedRuns: Uint8Array[]): void {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 9 };
  writeFileSync(file, brotliCompressSync(encodeValue(encodedRuns), { params }));
}
