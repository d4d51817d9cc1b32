/**
 * The part of rule 14 that holds for any machine: a primary sends a session all its outstanding notifications
 * before it answers the session's keep-alive, unless it got the keep-alive while it replayed its log.
 * @module
 */
import { sessionIdOf } from "../../../../kernel/protocol/session.ts";
import type { NodeFacts } from "../facts.ts";
import { hashBytes } from "../hashes.ts";
import type { ObservedCore } from "../observed.ts";
import type { Rule, Violated, Watcher } from "../rule.ts";

export const notifications: Rule = {
  number: 14,
  statement: "A free lock with a waiter is always being granted, also after a failover.",
  watch: (_facts, violated) => watchNotifications(violated),
};

/** Lets the rule of a particular machine check more. */
export interface NotificationHooks {
  /** A notification was sent again on a new connection. */
  resent(body: Uint8Array): void;
  keptAlive(node: NodeFacts, core: ObservedCore, session: string, outstanding: readonly Uint8Array[]): void;
}

export function watchNotifications(violated: Violated, hooks?: NotificationHooks): Watcher {
  /** The session of each unanswered keep-alive. */
  const keepAlives = new Map<string, string>();
  /** The hashes of the notifications sent on each connection. */
  const delivered = new Map<string, Set<number>>();
  /** The newest connection of each session to each run of a node. Only that one gets notifications. */
  const newest = new Map<string, number>();
  /** The hashes of all notifications sent so far. */
  const ever = new Set<number>();
  /** The sessions kept alive in the current step, with their connections. */
  const extended: (readonly [session: string, client: number])[] = [];
  return {
    asked(node, core, client, message) {
      const { type } = message;
      if (type !== "keepAlive" && type !== "request") return;
      const [connection, session] = [keyOf(node, client), sessionIdOf(message.session)];
      newest.set(keyOf(node, session), Math.max(client, newest.get(keyOf(node, session)) ?? client));
      // The step that answers may also end the replay, so its state cannot tell.
      const isReplaying = core.activeVid === undefined && core.applied < core.commit;
      if (type === "keepAlive" && !isReplaying) keepAlives.set(`${connection} ${message.xid}`, session);
    },
    gone(node, client) {
      for (const key of keepAlives.keys()) if (key.startsWith(`${keyOf(node, client)} `)) keepAlives.delete(key);
    },
    answered(node, _core, client, message) {
      const { type } = message;
      if (type !== "notice" && type !== "keptAlive" && type !== "declined") return;
      const connection = keyOf(node, client);
      if (type === "notice") {
        const hash = hashBytes(message.body);
        if (ever.has(hash) && !listOf(delivered, connection).has(hash)) hooks?.resent(message.body);
        ever.add(hash);
        listOf(delivered, connection).add(hash);
        return;
      }
      const question = `${connection} ${message.xid}`;
      const session = keepAlives.get(question);
      keepAlives.delete(question);
      if (session !== undefined && type === "keptAlive") extended.push([session, client]);
    },
    answeredAll(node, core) {
      for (const [session, client] of extended) {
        if (newest.get(keyOf(node, session)) !== client) continue;
        const sent = delivered.get(keyOf(node, client));
        const outstanding = core.state.machine.outstanding(session);
        if (outstanding.some((body) => sent?.has(hashBytes(body)) !== true))
          violated(
            `${node.id} keeps session ${session} alive and does not tell it what is outstanding (whatever comes into a machine's notices has to be notified, too)`,
          );
        hooks?.keptAlive(node, core, session, outstanding);
      }
      extended.length = 0;
    },
  };
}

function keyOf(node: NodeFacts, clientOrSession: number | string): string {
  return `${node.id} ${node.run} ${clientOrSession}`;
}

function listOf(lists: Map<string, Set<number>>, key: string): Set<number> {
  return lists.getOrInsertComputed(key, () => new Set());
}
