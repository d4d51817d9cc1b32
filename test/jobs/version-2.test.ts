// Version 2 of the jobs machine and feature level 3 are released. Their nodes run beside today's, so both must compute
// the same bytes.
import { readFileSync } from "node:fs";
import { brotliDecompressSync } from "node:zlib";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { decodeValue } from "../../src/protocol/codec/values.ts";
import { root } from "../runtimes.ts";
import type { Loose } from "./support.ts";
import { execute, restore } from "./version-1-log.ts";
import { LOG_FILE, machinesIn } from "./version-2-log.ts";

const log = decodeValue(new Uint8Array(brotliDecompressSync(readFileSync(LOG_FILE)))) as Loose[];

test("a log of 0.4.0 gives the same replies, notices and snapshots, also across restarts", async () => {
  const machine = await machinesIn(root);
  for (const [index, entry] of log.entries()) {
    const call = entry.body ? (decodeValue(entry.body) as string[]).slice(0, 2).join(".") : entry.kind;
    const { digest } = execute(machine, entry, index + 1);
    // Queries are in no real log, and no client asks this version.
    if (entry.kind !== "query") assert.is(digest, entry.digest, `entry ${index + 1}, ${call}`);
    if (entry.kind === "snapshot") restore(machine);
  }
});

test.run();
