// A call or a field that joins a released version runs on new nodes and is refused by old ones, so their states
// diverge.
import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { buildOf } from "../state/build.ts";
import { callsOf, RELEASED_CALLS } from "./released-calls.ts";

const current = callsOf(await buildOf());

for (const [version, calls] of Object.entries(JSON.parse(readFileSync(RELEASED_CALLS, "utf8"))))
  if (version in current || !version.startsWith("~system"))
    test(`${version} has exactly the calls and fields with which it was released`, () => {
      assert.equal(current[version], calls, "a change of a machine's calls needs a new version; see CONTRIBUTING.md");
    });

test.run();
