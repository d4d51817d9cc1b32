/**
 * Rule 10: replicas have equal states. The running hash covers only viewstamps and replies. The rest of a state,
 * including its order, is compared through snapshots: those that nodes write, the states restored from them, and all
 * final states.
 * @module
 */
import type { Facts } from "../facts.ts";
import type { ObservedState } from "../observed.ts";
import type { Rule } from "../rule.ts";
import { directDigest, snapshotDigest } from "./state-digests.ts";

/** The most snapshots that the oracle takes in a run to compare with the nodes'. */
const MAX_OWN_SNAPSHOTS = 8;

/** The oracle restores a snapshot of its own state at most once in this many entries. */
const RESTORE_INTERVAL_ENTRIES = 40;

interface Seen {
  readonly value: number;
  readonly source: string;
}

export const equalStates: Rule = {
  number: 10,
  statement:
    "Replicas at the same log position have the same state. A snapshot plus the log after it equals a replay of the whole log.",
  watch(facts, violated) {
    const hashes = new Map<number, Seen>();
    const snapshots = new Map<number, Seen>();
    /** By log index, the direct digest of each state of which a node began a snapshot. */
    const digests = new Map<number, Seen>();
    /** The log index of the snapshot that a node has just restored. */
    const restored = new Map<string, number>();
    let own = 0;
    let restoresFrom = 0;
    const compare = (known: Map<number, Seen>, at: number, value: number, source: string, what: string): void => {
      const before = known.getOrInsert(at, { value, source });
      if (before.value !== value) violated(`${source} and ${before.source} differ in ${what} at ${at}`);
    };
    return {
      recovered(node, state) {
        restored.delete(node.id);
        if (state.snapshot !== undefined) restored.set(node.id, state.snapshot.at.seqno);
      },
      saves(node, core, { seqno }) {
        // A stopping node may execute more entries in the step in which it began its last snapshot.
        if (core.applied !== seqno || digests.has(seqno)) return;
        digests.set(seqno, { value: directDigest(core.state), source: node.id });
      },
      answered(node, core, _client, message) {
        if (message.type !== "copied" || message.index > 0) return;
        const { seqno } = message.at;
        const state = facts.replay?.applied === seqno ? facts.replay.state : core.state;
        if (!snapshots.has(seqno)) snapshots.set(seqno, { value: snapshotDigest(state), source: node.id });
        if (!digests.has(seqno)) digests.set(seqno, { value: directDigest(core.state), source: node.id });
      },
      copied({ at: { seqno }, digest, state }) {
        compare(snapshots, seqno, digest, "a copy", "the snapshots of their states");
        compare(digests, seqno, directDigest(state), "a copy", "their sessions or locks");
        const replayed = facts.replay?.hashAt(seqno);
        if (replayed !== undefined && replayed !== state.hash)
          violated(`a copy differs in its state at ${seqno} from a full replay`);
      },
      snapshot(node, { at }, digest) {
        if (digest === undefined) return;
        if (facts.replay?.applied === at.seqno && !snapshots.has(at.seqno) && own++ < MAX_OWN_SNAPSHOTS)
          snapshots.set(at.seqno, { value: snapshotDigest(facts.replay.state), source: "a full replay" });
        compare(snapshots, at.seqno, digest, node.id, "their snapshots");
      },
      moved(node, core, before, event) {
        if (event.type === "snapshotInstalled") restored.set(node.id, event.snapshot.at.seqno);
        const { applied, state } = core;
        if (restored.get(node.id) === applied) {
          compare(snapshots, applied, snapshotDigest(state), `${node.id}, restored,`, "the snapshots of their states");
          compare(digests, applied, directDigest(state), `${node.id}, restored,`, "their sessions or locks");
        }
        restored.delete(node.id);
        // Rule 18 covers a node whose results a fault has changed.
        if (applied === before?.applied || node.hasMiscomputed) return;
        const replayed = facts.replay?.hashAt(applied);
        if (replayed === undefined) compare(hashes, applied, state.hash, node.id, "their state");
        else if (replayed !== state.hash) violated(`${node.id} differs in its state at ${applied} from a full replay`);
      },
      // Outstanding notifications are the rarest content of a snapshot, so a restore is tried when there are some.
      applied({ seqno }, { notices }) {
        if (notices.length === 0 || seqno < restoresFrom || facts.replay === undefined) return;
        restoresFrom = seqno + RESTORE_INTERVAL_ENTRIES;
        if (directDigest(facts.replay.restored()) !== directDigest(facts.replay.state))
          violated(`a snapshot of the state at ${seqno} restores to another`);
      },
      committed(node, _view, from, through) {
        for (let seqno = Math.max(from, 1) + 1; seqno <= through; seqno++) {
          const [time, past] = [facts.committed(seqno)?.entry.time ?? 0, facts.committed(seqno - 1)?.entry.time ?? 0];
          if (time < past) violated(`${node.id} commits ${seqno} with the time ${time}, after ${past}`);
        }
      },
      ended() {
        for (const fault of differencesAtEnd(facts)) violated(fault);
      },
    };
  },
};

function differencesAtEnd(facts: Facts): string[] {
  const faults: string[] = [];
  const states = [...statesOf(facts)];
  for (const [index, [source, applied, state]] of states.entries()) {
    const other = states.findIndex(([, committed]) => committed === applied);
    const [before, , first] = states[other] as (typeof states)[number];
    if (other === index) continue;
    const isSame = snapshotDigest(state) === snapshotDigest(first) && directDigest(state) === directDigest(first);
    if (!isSame) faults.push(`${source} and ${before} differ in their whole states at ${applied}`);
  }
  return faults;
}

function* statesOf({
  replay,
  nodes,
}: Facts): Generator<readonly [source: string, applied: number, state: ObservedState]> {
  if (replay !== undefined) yield ["a full replay", replay.applied, replay.state];
  for (const { id, core } of nodes.values()) if (core !== undefined) yield [id, core.applied, core.state];
}
