/**
 * The messages for operators about a diverged replica.
 * @module
 */

import { type Divergence, KEPT_GLOBALS_ADVICE, suspectsText } from "../../protocol/results.ts";

function difference(divergence: Divergence, cause = ""): string {
  const { seqno, runtime, expectedRuntime } = divergence;
  const served = expectedRuntime === "" ? "" : ` on ${expectedRuntime}`;
  return (
    `this replica, on ${runtime}, computes other results than the cluster served${served}, at or before log index ${seqno}.${suspectsText(divergence)} ` +
    "A handler was changed without a new machine version, or its results depend on the runtime or on something outside its state" +
    cause
  );
}

export function divergedText(divergence: Divergence, knownFault: string): string {
  return `${difference(divergence, knownFault)}. It answers nothing from its state until it has a snapshot from a replica with the served results`;
}

export function culpritText(divergence: Divergence): string {
  return `this replica has compared its results with the primary's.${suspectsText(divergence)} ${KEPT_GLOBALS_ADVICE}`;
}

/** `end` is the end of the primary's log, which no member's recorded result exceeds. */
export function noLeaderText(divergence: Divergence, end: number, knownFault: string): string {
  return (
    `the cluster serves nothing, because no member that is up has the served results: ${difference(divergence, knownFault)}. No data was changed. ` +
    (knownFault === ""
      ? "Start"
      : "After that fault no build repeats the results, so copy the data directory and accept the new ones. Otherwise start") +
    " a node with the build and runtime that served them. To accept the new results instead, which changes what clients " +
    `were told, restart a member with --accept-results-through ${end} (the option acceptResultsThrough)`
  );
}

export function repairedText(seqno: number): string {
  return `this replica's state was replaced with the primary's snapshot at log index ${seqno}. It will diverge again unless all nodes run the same build and runtime`;
}

export function acceptedText(seqno: number): string {
  return `this replica computes other results than the cluster served at or before log index ${seqno}, and continues because acceptResultsThrough (--accept-results-through) allows it`;
}
