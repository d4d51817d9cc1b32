/**
 * Counts the rare kinds of view change, for the coverage report.
 * @module
 */
import { findById, type View } from "../../kernel/protocol/view.ts";

export const VIEW_CHANGES = ["view taken over", "acceptor forgotten", "view of too few"] as const;

/** One item for each such change among the decided views. */
export function changesOf(chosen: ReadonlyMap<number, View>, minCopies: number): (typeof VIEW_CHANGES)[number][] {
  return [...chosen.values()].flatMap((view) => {
    const before = chosen.get(view.vid - 1);
    if (before === undefined) return [];
    const haveAllStayed = view.members.length === before.members.length;
    const isForgotten = before.acceptors.some(
      ({ id }) => findById(view.acceptors, id) === undefined && !view.barred.includes(id),
    );
    return [
      ...(haveAllStayed && view.primary !== before.primary ? (["view taken over"] as const) : []),
      ...(isForgotten ? (["acceptor forgotten"] as const) : []),
      ...(view.members.length < minCopies ? (["view of too few"] as const) : []),
    ];
  });
}
