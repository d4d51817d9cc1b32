/**
 * What a state looks like, in one number: what is not in its replies, and so not in its running hash.
 * @module
 */
import { encodeCall } from "../../../protocol/calls.ts";
import { sessionIdOf } from "../../../protocol/session.ts";
import { digestOf, hashBytes } from "../hashes.ts";
import type { ObservedSession, ObservedState } from "../observed.ts";

/** The whole lock table, as far as one page goes; without a lock machine the answer says so, on every replica alike. */
const LOCKS = encodeCall("locks", "list", { name: "", index: 0 });

/** Without the help of snapshots: so what they leave out can be seen. */
export function directDigest(state: ObservedState): number {
  let digest = mixed(mixed(hashBytes(state.query(LOCKS)), state.time), state.hash);
  for (const session of state.sessions) {
    digest = mixedSession(digest, session);
    for (const notice of state.machine.outstanding(sessionIdOf(session.opened)))
      digest = hashBytes(notice, mixed(digest, 1));
  }
  return digest;
}

/** By the bytes of a snapshot, which have the machine's whole state, and the order in it. */
export function snapshotDigest(state: ObservedState): number {
  return digestOf(state.snapshot());
}

function mixedSession(before: number, session: ObservedSession): number {
  const { opened, ttlMs, lastNumber, acknowledgedThrough, replies } = session;
  let digest = before;
  for (const number of [opened.vid, opened.seqno, ttlMs, lastNumber, acknowledgedThrough])
    digest = mixed(digest, number);
  for (const reply of replies) digest = hashBytes(reply, mixed(digest, reply.length));
  return digest;
}

function mixed(before: number, value: number): number {
  const low = Math.imul(before ^ (value >>> 0), 0x85ebca6b);
  const high = Math.imul(low ^ Math.floor(value / 4294967296), 0xc2b2ae35);
  return (high ^ (high >>> 15)) >>> 0;
}
