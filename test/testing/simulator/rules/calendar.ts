/**
 * The rule of calendar time: the date follows the majority of the nodes' wall clocks, and never a single one.
 * @module
 */
import { decodeValue } from "../../../../src/kernel/protocol/codec/values.ts";
import { quorumOf } from "../../../../src/kernel/protocol/view.ts";
import type { Rule } from "../../../../src/testing/simulator/oracle/rule.ts";
import type { Host } from "../../../../src/testing/simulator/world/process.ts";

/**
 * A date may come from readings that are a few seconds old, on a host whose clock drifts or that was suspended since.
 */
const SLACK_MS = 10_000;

/** `hostOf` returns the host of a node. */
export function majorityDate(hostOf: (id: string) => Host | undefined): Rule {
  return {
    number: 24,
    statement: "The calendar is set only to a date that the wall clocks of a majority have shown.",
    watch: (facts, violated) => ({
      moved(node, { view, activeVid, log }, before) {
        if (view === undefined || activeVid === undefined || before === undefined) return;
        for (let seqno = before.end + 1; seqno <= log.end; seqno++) {
          const entry = log.entry(seqno);
          if (entry?.kind !== "tick" || entry.body.length === 0) continue;
          const body = decodeValue(entry.body);
          if (typeof body !== "number") continue;
          const offset = entry.time + body - (facts.now?.() ?? 0);
          const backing = view.acceptors.filter(({ id }) =>
            hostOf(id)?.wallOffsets.some((shown) => Math.abs(shown - offset) <= SLACK_MS),
          );
          if (backing.length >= quorumOf(view)) continue;
          const ids = backing.map(({ id }) => id).join(" ") || "no node";
          violated(`${node.id} sets the calendar at ${seqno} to a date that only the clock of ${ids} has shown`);
        }
      },
    }),
  };
}
