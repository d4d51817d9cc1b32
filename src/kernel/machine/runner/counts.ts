/**
 * Counts how often each command and query of one machine has run on this node, how long it took, and how often it
 * failed. `status` reports these figures.
 * @module
 */
import { isOkReply } from "../../protocol/calls.ts";
import type { WatchCounts } from "../../protocol/costs.ts";
import type { Parts } from "../definitions/parts.ts";

export class CallCounts implements WatchCounts {
  runs = 0;
  refusals = 0;
  denials = 0;
  ms = 0;
  watchers = 0;
  reruns = 0;
  unchangedReruns = 0;

  ran(reply: Uint8Array, ms: number): void {
    this.runs++;
    this.ms += ms;
    if (!isOkReply(reply)) this.refusals++;
  }
}

/** One machine's counts, by call name. Only names that some version defines are counted, which bounds the maps. */
export class MachineCounts {
  readonly command: ReadonlyMap<string, CallCounts>;
  readonly query: ReadonlyMap<string, CallCounts>;
  /** See `CostMeter.replayThrough`. */
  replayedThrough = 0;

  constructor(chain: readonly Parts[]) {
    const countsOf = (kind: "commands" | "queries"): Map<string, CallCounts> =>
      new Map(chain.flatMap((parts) => Object.keys(parts[kind])).map((name) => [name, new CallCounts()]));
    this.command = countsOf("commands");
    this.query = countsOf("queries");
  }
}
