// Executes the logs of 0.3.0 and 0.4.0: generated calls, with digests of the results that those releases gave.
import { createHash } from "node:crypto";
import { encodeValue } from "../../../src/kernel/protocol/codec/values.ts";
import type { Loose } from "./support.ts";

/** Executes an entry. The digest covers its reply, its notices and the next deadline. */
export function execute(machine, { kind, body, session, date }: Loose, seqno: number) {
  const context = { now: 0, calendarOffset: date, viewstamp: { vid: 1, seqno } };
  const result = {
    command: () => machine.apply(body, session, context),
    query: () => ({ reply: machine.query(body, 0, undefined, undefined, undefined, date) }),
    expire: () => machine.endSession(session, true, context),
    close: () => machine.endSession(session, false, context),
    tick: () => machine.tick(context, { kind: "due" }),
    snapshot: () => chunksOf(machine),
  }[kind]();
  const bytes = encodeValue([result, machine.nextDeadline(0)]);
  return { reply: result.reply, digest: createHash("sha256").update(bytes).digest("hex").slice(0, 8) };
}

function chunksOf(machine): Uint8Array[] {
  return [...{ [Symbol.iterator]: () => machine.snapshot() }];
}

export function restore(machine) {
  const restoration = machine.restore();
  for (const chunk of chunksOf(machine)) restoration.chunk(chunk);
  restoration.finish();
}
