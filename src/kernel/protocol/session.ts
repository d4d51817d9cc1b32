/**
 * Converts between a session's id and the position of the log entry that opened the session. A *session* identifies one
 * client in the replicated state, so that its retried commands are executed only once (docs/internals/replication.md).
 * @module
 */
import type { Viewstamp } from "./view.ts";

/** Identifies a client session: the viewstamp of the log entry that opened it, as `"vid.seqno"`. */
export type SessionId = string;

export function sessionIdOf(opened: Viewstamp): SessionId {
  return `${opened.vid}.${opened.seqno}`;
}

/** The viewstamp of a session id, or `undefined` if the string is not a session id. */
export function parseSessionId(id: SessionId): Viewstamp | undefined {
  const match = /^([1-9]\d{0,15})\.([1-9]\d{0,15})$/.exec(id);
  if (match === null) return undefined;
  const vid = Number(match[1]);
  const seqno = Number(match[2]);
  return Number.isSafeInteger(vid) && Number.isSafeInteger(seqno) ? { vid, seqno } : undefined;
}
