/**
 * Each handle of a single node notes in the directory which process has its session. The node ends the session once
 * the kernel shows that process gone. Without a readable note a session expires by its TTL, so disk errors are ignored.
 *
 * A process that has ended trusts no lock, so its session may end before its TTL. Its writes to other systems may still
 * be under way, so the session ends as expired, and `lockDelayMs` applies.
 * @module
 */

import { unlinkSync } from "node:fs";
import { readdir, readFile, unlink } from "node:fs/promises";
import { join } from "node:path";
import type { SessionChange } from "../../kernel/client/contract.ts";
import { parseSessionId } from "../../kernel/protocol/session.ts";
import type { DurableState } from "../../kernel/protocol/storage.ts";
import type { Viewstamp } from "../../kernel/protocol/view.ts";
import type { NodeLifetime } from "../../kernel/replica/node-lifetime.ts";
import { isProcessGone, originOf, ownerIn, placeOf, thisProcess } from "../../kernel/storage/file/owner.ts";
import { createSmallFile } from "../../kernel/storage/file/user.ts";

const PREFIX = "session-";

/** Synchronous, so that the note exists before the session holds anything. */
export function noteSession(directory: string, change: SessionChange): void {
  try {
    if (change.type === "lost") return unlinkSync(join(directory, PREFIX + change.id));
    const path = join(directory, PREFIX + change.session.id);
    createSmallFile(path, () => JSON.stringify({ ...thisProcess(), place: placeOf(path) }));
  } catch {
    // The session falls back on its TTL.
  }
}

/** Must precede the node's start. If the log was deleted or replaced by an older one, the ids after its end recur. */
export async function dropNotesBeyond(directory: string, { entries, snapshot }: DurableState): Promise<void> {
  const last = Math.max(entries.at(-1)?.seqno ?? 0, snapshot?.at.seqno ?? 0);
  for (const { path, session } of notesAmong(directory, await readdir(directory).catch(() => [])))
    if (session.seqno > last) await unlink(path).catch(() => {});
}

/** Also removes the notes of sessions that have ended, so the replica must have executed its stored log. */
export async function endAbandonedSessions(
  directory: string,
  names: readonly string[],
  lifetime: Pick<NodeLifetime, "hasSession" | "expireSession">,
): Promise<void> {
  for (const { path, session } of notesAmong(directory, names)) {
    const owner = ownerIn(await readFile(path, "utf8").catch(() => ""));
    if (lifetime.hasSession(session) === false) await unlink(path).catch(() => {});
    else if (isProcessGone(owner) && originOf(path, owner) === "original") lifetime.expireSession(session);
  }
}

function notesAmong(directory: string, names: readonly string[]): { path: string; session: Viewstamp }[] {
  return names.flatMap((name) => {
    const session = name.startsWith(PREFIX) ? parseSessionId(name.slice(PREFIX.length)) : undefined;
    return session === undefined ? [] : [{ path: join(directory, name), session }];
  });
}
