/**
 * Rule 16. It judges reads of the keys under `EXPIRING_PREFIX`, which the workload writes once and never deletes.
 * @module
 */

import { decodeCall, decodeReply } from "../../../../src/kernel/protocol/calls.ts";
import { type SessionId, sessionIdOf } from "../../../../src/kernel/protocol/session.ts";
import type { KvPut } from "../../../../src/services/kv/machine.ts";
import { entryIn } from "../../../../src/testing/simulator/oracle/facts.ts";
import type { Rule } from "../../../../src/testing/simulator/oracle/rule.ts";
import { Outages } from "./outages.ts";

export const EXPIRING_PREFIX = "simulator/expiring/";

interface Write {
  readonly seqno: number;
  readonly expiresAt: number;
  readonly owner: SessionId | undefined;
}

interface Read {
  readonly key: string;
  /** The replicated time had reached this when the read arrived. */
  readonly notBefore: number;
}

export const expiry: Rule = {
  number: 16,
  statement: "A key is read until its TTL or its session ends in the log, and never afterwards.",
  watch(facts, violated) {
    const writes = new Map<string, Write>();
    const sessionEnds = new Map<SessionId, number>();
    const reads = new Map<string, Read>();
    const outages = new Outages(facts);
    const ended = (session: SessionId, seqno: number): void => {
      sessionEnds.set(session, seqno);
      // Clients seldom happen to read such a key, so the oracle's own replica is asked.
      for (const [key, { owner }] of writes)
        if (owner === session && facts.replay?.ask("kv", "get", key) !== undefined)
          violated(`${key} outlives its session ${session}`);
    };
    return {
      applied(entry, { reply, duplicate }) {
        outages.applied(entry);
        if (entry.kind === "end") ended(sessionIdOf(entry.session), entry.seqno);
        if (entry.kind !== "command" || duplicate || reply === undefined) return;
        const put = inputOf(entry.body, "put") as KvPut | undefined;
        if (put === undefined || !isExpiring(put.key) || decodeReply(reply).type !== "ok") return;
        const owner = put.ephemeral === true ? sessionIdOf(entry.session) : undefined;
        writes.set(put.key, { seqno: entry.seqno, expiresAt: entry.time + (put.ttlMs ?? Infinity), owner });
      },
      asked(node, core, client, message) {
        if (writes.size === 0 || message.type !== "query" || message.consistency !== "linearizable") return;
        const key = inputOf(message.body, "get");
        const id = `${node.id} ${node.run} ${client} ${message.xid}`;
        if (!isExpiring(key) || reads.has(id)) return;
        reads.set(id, { key, notBefore: entryIn(core, core.log.end)?.time ?? 0 });
      },
      answered(node, { applied, state }, client, message) {
        if (message.type !== "answer" || reads.size === 0) return;
        const read = reads.get(`${node.id} ${node.run} ${client} ${message.xid}`);
        const write = read && writes.get(read.key);
        if (read === undefined || write === undefined || write.seqno > applied) return;
        const reply = decodeReply(message.body);
        if (reply.type !== "ok") return;
        const { expiresAt, owner } = write;
        const hasLostOwner = owner !== undefined && (sessionEnds.get(owner) ?? Infinity) <= applied;
        const seen = `${node.id} reads ${read.key}, which expires at ${expiresAt},`;
        // Time that the log has not reached can be lost in a failover, and the key would come back.
        if (
          reply.value === undefined &&
          !hasLostOwner &&
          state.time + outages.msBetween(write.seqno, applied) < expiresAt
        )
          violated(`${seen} as missing while the log's time is ${state.time}`);
        if (reply.value !== undefined && hasLostOwner) violated(`${seen} after the end of its session ${owner}`);
        if (reply.value !== undefined && read.notBefore >= expiresAt) violated(`${seen} at ${read.notBefore} or later`);
      },
    };
  },
};

function isExpiring(key: unknown): key is string {
  return typeof key === "string" && key.startsWith(EXPIRING_PREFIX);
}

/** The input if the body is this call of `kv`. */
function inputOf(body: Uint8Array, name: string): unknown {
  try {
    const call = decodeCall(body);
    return call.machine === "kv" && call.name === name ? (call.input ?? undefined) : undefined;
  } catch {
    return undefined;
  }
}
