// Writes released-calls.json from the last release in git history. Run it after adding a release
// to release.ts:
//
//   node test/compat/pin-calls.ts
import { writeFileSync } from "node:fs";
import { buildOf } from "../state/build.ts";
import { extractRelease, LAST_RELEASE } from "./release.ts";
import { callsOf, RELEASED_CALLS } from "./released-calls.ts";

const newest = await buildOf(extractRelease(LAST_RELEASE));
writeFileSync(RELEASED_CALLS, `${JSON.stringify(callsOf(newest), undefined, 2)}\n`);
