// What record-log.ts, the replay of its logs and the live comparison share.
import { createHash } from "node:crypto";
import { join } from "node:path";
import { decodeReply } from "../../src/kernel/protocol/calls.ts";
import { decodeValue, encodeValue } from "../../src/kernel/protocol/codec/values.ts";
import { sample } from "../harness/seeds.ts";
import { root } from "../runtimes.ts";
import type { Loose } from "../services/jobs/support.ts";
import { loadArchive } from "./archive.ts";

export const logFileOf = (name: string) => join(root, `test/compat/log-${name}.br`);

export const digestOf = (outcome: unknown) =>
  createHash("sha256").update(encodeValue(outcome)).digest("hex").slice(0, 6);

export const loadLog = (name: string) => loadArchive(logFileOf(name));

/** The runs of a log, with their numbers. A sample has only the first `few`. */
export function* runsIn(log: Uint8Array[], few = log.length): Generator<[number, Loose[]]> {
  for (let index = 0; index < sample(few, log.length); index++) yield [index, decodeValue(log[index]) as Loose[]];
}

/** Why a query's input is invalid enters no log and no hash, so its wording may change. */
export function comparable({ kind }, outcome) {
  const reply = kind === "query" ? decodeReply(outcome.reply) : undefined;
  return reply?.type === "failed" && reply.code === "InvalidInput" ? { ...outcome, reply: reply.code } : outcome;
}
