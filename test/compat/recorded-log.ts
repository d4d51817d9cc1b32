// What record-log.ts and the test that replays its logs share.
import { createHash } from "node:crypto";
import { join } from "node:path";
import { encodeValue } from "../../src/protocol/codec/values.ts";
import { root } from "../runtimes.ts";

export const logFileOf = (release: string) => join(root, `test/compat/log-${release}.br`);

export const usersLogFileOf = (release: string) => logFileOf(`${release}-users`);

export const digestOf = (outcome: unknown) =>
  createHash("sha256").update(encodeValue(outcome)).digest("hex").slice(0, 6);
