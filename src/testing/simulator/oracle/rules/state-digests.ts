/**
 * Digests of a replicated state. They cover what is not in any reply, and so not in the running hash.
 * @module
 */
import { encodeCall } from "../../../../kernel/protocol/calls.ts";
import { sessionIdOf } from "../../../../kernel/protocol/session.ts";
import type { FrozenSession } from "../../../../kernel/rsm/state/sessions.ts";
import { digestOf, hashBytes } from "../hashes.ts";
import type { ObservedState } from "../observed.ts";

/** Lists the first page of the lock table. Without a lock machine, every replica gives the same error. */
const LOCKS = encodeCall("locks", "list", { name: "", index: 0 });

/** Inspects the state without a snapshot, so it exposes what snapshots omit. */
export function directDigest(state: ObservedState): number {
  let digest = mixed(mixed(hashBytes(state.query(LOCKS)), state.time), state.hash);
  for (const session of state.sessions) {
    digest = mixedSession(digest, session);
    for (const notice of state.machine.outstanding(sessionIdOf(session.opened)))
      digest = hashBytes(notice, mixed(digest, 1));
  }
  return digest;
}

/** Hashes a snapshot, which covers the machine's whole state and its order. */
export function snapshotDigest(state: ObservedState): number {
  return digestOf(state.snapshot());
}

function mixedSession(before: number, session: FrozenSession): number {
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
