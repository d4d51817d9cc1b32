// Until the switch, generated handlers give the replies, states, digests and snapshots of 0.14.0. After it, a replica
// that has executed everything agrees with one that began from a snapshot of 0.14.0.
//
//   node test/compat/released-handlers.full.ts [RUNS [FIRST_SEED]]
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { operate } from "../machine/generated-handlers.ts";
import { root } from "../runtimes.ts";
import { SYSTEM } from "../state/replica.ts";
import { recordUsers, UserReplica } from "./recorded-users.ts";
import { extractRelease } from "./release.ts";

const [runs = 400, first = 1000] = process.argv.slice(2).map(Number);
const RELEASED_LEVEL = 6;
const STEPS_AFTER_THE_SWITCH = 10;

async function buildIn(folder: string) {
  const files = ["mod.ts", "src/machine/replicated.ts", "src/gateway/system.ts"];
  return Object.assign({}, ...(await Promise.all(files.map((file) => import(pathToFileURL(join(folder, file)).href)))));
}

test("generated handlers agree with 0.14.0 until the switch, and with each other after it", async () => {
  const [released, current] = [await buildIn(extractRelease("0.14.0")), await buildIn(root)];
  for (let seed = first; seed < first + runs; seed++) {
    const entries = recordUsers(released, RELEASED_LEVEL, seed, operate);
    const { machine } = entries[0];
    const [steady, restored] = [0, 1].map(() => new UserReplica(current, machine, operate));
    for (const entry of entries)
      assert.equal(steady.execute(entry), entry.digests, `seed ${seed}, entry ${entry.seqno}: ${entry.kind}`);

    let seqno = entries.length;
    const next = (kind, more = {}) => ({ kind, machine, seqno: ++seqno, seed: 1000 * seed + seqno, ...more });
    // The last entry's digest shows that these are the bytes of 0.14.0.
    restored.execute(next("restart", { chunks: steady.snapshot() }));
    const versions = [
      { name: machine, version: 2 },
      { name: SYSTEM, version: RELEASED_LEVEL + 1 },
    ];
    const commands = Array.from({ length: STEPS_AFTER_THE_SWITCH }, () => next("command"));
    for (const entry of [next("upgrade", { versions }), ...commands])
      assert.equal(restored.execute(entry), steady.execute(entry), `seed ${seed}, after the switch`);
  }
});

test.run();
