/**
 * Rule 3: members hold all committed entries. A view may change in only three ways (docs/internals/view-change.md), and
 * a backup may drop entries for only two reasons. Both are checked when they happen, before any data is lost.
 * @module
 */
import type { StorageRecord } from "../../../../kernel/protocol/storage.ts";
import { sameIdentity, type View, type Viewstamp } from "../../../../kernel/protocol/view.ts";
import { identityKey, viewKey } from "../disk-model.ts";
import type { Facts, NodeFacts } from "../facts.ts";
import type { ObservedCore, Position } from "../observed.ts";
import type { Rule } from "../rule.ts";
import { faultOfChange } from "./view-changes.ts";

export const inSync: Rule = {
  number: 3,
  statement:
    "Every member of a decided view has all entries committed in earlier views, and the previous view's acceptors decide the view. While a node runs, its view and applied position never go back, and its log shrinks only by uncommitted entries.",
  watch(facts, violated) {
    /** For each view, the incarnation of its primary if that has proposed an admission. */
    const admitting = new Map<number, string>();
    return {
      proposed(node, proposal) {
        const base = facts.chosen.get(proposal.instance - 1);
        if (base === undefined || !proposal.isNew) return;
        const fault = faultOfChange(facts, node, proposal, base);
        if (fault !== undefined) violated(`${node.id} proposes view ${proposal.instance} ${fault}`);
        const { identity } = node;
        if (identity !== undefined && proposal.value.members.length > base.members.length)
          admitting.set(base.vid, identityKey(identity));
      },
      chosen(view) {
        const missing = memberWithout(facts, view, facts.committedThrough);
        if (missing !== undefined)
          violated(
            `${missing} is a member of view ${view.vid} and lacks a committed entry (through ${facts.committedThrough})`,
          );
      },
      committed(_node, inView, _from, through) {
        for (let vid = inView.vid + 1; vid <= facts.newestChosen; vid++) {
          const later = facts.chosen.get(vid);
          const missing = later === undefined ? undefined : memberWithout(facts, later, through);
          if (missing !== undefined)
            violated(`${through} is committed in view ${inView.vid}; ${missing}, a member of view ${vid}, lacks it`);
        }
      },
      writing(node, record) {
        const fault = faultOfRecord(facts, node, record, admitting);
        if (fault !== undefined) violated(`${node.id} ${fault}`);
      },
      snapshot(node, { at }) {
        const fault = faultOfSnapshot(node, at);
        if (fault !== undefined) violated(`${node.id} ${fault}`);
      },
      moved(node, core, before) {
        if (before === undefined) return;
        const fault = faultOfMove(facts, node, core, before);
        if (fault !== undefined) violated(`${node.id} ${fault}`);
      },
    };
  },
};

/**
 * Data that a fault destroyed is judged by its earlier contents, because a member may acknowledge entries and lose them
 * later.
 */
function memberWithout(facts: Facts, view: View, through: number): string | undefined {
  const missing = view.members.find((member) => !facts.holdsCommitted(member, through));
  return missing === undefined ? undefined : identityKey(missing);
}

function faultOfRecord(
  facts: Facts,
  node: NodeFacts,
  record: StorageRecord,
  admitting: ReadonlyMap<number, string>,
): string | undefined {
  switch (record.kind) {
    case "view":
      return faultOfView(facts, record.view);
    case "truncate":
      return faultOfDrop(facts, node, record.seqno);
    case "append": {
      const vid = record.entries.at(-1)?.vid ?? 0;
      const { identity } = node;
      const isOwnEntry = identity !== undefined && admitting.get(vid) === identityKey(identity);
      return isOwnEntry ? `appends in view ${vid} after it has proposed to admit a learner` : undefined;
    }
    default:
      return undefined;
  }
}

function faultOfView(facts: Facts, view: View): string | undefined {
  if (view.vid <= 1) return undefined;
  const chosen = facts.chosen.get(view.vid);
  if (chosen === undefined)
    return `takes view ${view.vid} for decided, and no majority of the acceptors of ${view.vid - 1} has accepted it`;
  return viewKey(chosen) === viewKey(view) ? undefined : `takes another view ${view.vid} for decided than was chosen`;
}

function faultOfDrop(facts: Facts, node: NodeFacts, seqno: number): string | undefined {
  const { written } = node.data;
  const first = seqno + 1;
  const entryVid = written.log.vidAt(first);
  if (entryVid === undefined || first <= written.log.base.seqno) return undefined;
  const name = `${entryVid}.${first}`;
  if (isCommittedBy(facts, first, written.vid) && written.log.chainAt(first) === facts.chainAt(first))
    return `drops entry ${name}, which is committed`;
  if (entryVid === written.vid) return `drops entry ${name} of its own view`;
  const caughtUp = written.binding;
  if (caughtUp !== undefined && seqno < caughtUp.through.seqno)
    return `drops entry ${name}, and has promised to hold its log through ${caughtUp.through.seqno}`;
  const theirs = facts.leaderOf(written.vid)?.data.written.log;
  if (theirs !== undefined && first > theirs.base.seqno && theirs.vidAt(first) === entryVid)
    return `drops entry ${name}, which the primary of view ${written.vid} has too`;
  return undefined;
}

/**
 * A node's own snapshot matches its log. Only a learner may install another's, and not one below what it has promised
 * to hold.
 */
function faultOfSnapshot(node: NodeFacts, at: Viewstamp): string | undefined {
  const { written } = node.data;
  if (written.log.holds(at)) return undefined;
  const caughtUp = written.binding;
  if (caughtUp !== undefined && at.seqno < caughtUp.through.seqno)
    return `takes a snapshot of ${at.seqno}, and has promised to hold its log through ${caughtUp.through.seqno}`;
  const self = node.identity;
  const isMember = self !== undefined && written.view?.members.some((member) => sameIdentity(member, self)) === true;
  return isMember ? `takes a snapshot of ${at.seqno} as a member of view ${written.vid}` : undefined;
}

function faultOfMove(facts: Facts, node: NodeFacts, core: ObservedCore, before: Position): string | undefined {
  const vid = core.view?.vid ?? 0;
  const was = before.view?.vid ?? 0;
  const { end } = core.log;
  if (vid < was) return `went back from view ${was} to ${vid}`;
  if (core.applied < before.applied) return `went back from applied ${before.applied} to ${core.applied}`;
  if (end < core.applied) return `has a log that ends at ${end}, before its applied ${core.applied}`;
  if (end >= before.end) return undefined;
  if (!isCommittedBy(facts, end + 1, vid)) return undefined;
  if (node.data.written.log.chainAt(end + 1) !== facts.chainAt(end + 1)) return undefined;
  return `has a log that ends at ${end} and ended at ${before.end}, entries between are committed`;
}

/**
 * An entry may have been committed in a view that this node does not know and is not a member of. The node's copy then
 * does not count, and it may follow an older view's primary that lacks the entry.
 */
function isCommittedBy(facts: Facts, seqno: number, vid: number): boolean {
  const committed = facts.committed(seqno);
  return committed !== undefined && committed.inView <= vid;
}
