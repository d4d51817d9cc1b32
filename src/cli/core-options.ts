/**
 * The replica's tuning options as flags: `--heartbeat-ms` for `heartbeatMs`, and so on.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";
import { CORE_DEFAULTS, type CoreOptions } from "../protocol/options.ts";
import type { Arguments } from "./arguments.ts";
import type { OptionSpecs } from "./option-spec.ts";
import { kebab } from "./spelling.ts";

type Name = keyof CoreOptions;

/** The help of each flag, and its default where that is not a fixed number. */
const meanings: Readonly<Record<Name, readonly [help: string, fallback?: string]>> = {
  heartbeatMs: ["the primary sends a heartbeat every N ms"],
  suspectMs: ["suspect that a node has failed after N ms without a message"],
  minSuspectMs: [
    "suspect a silent backup that holds up writes after N ms at the earliest",
    "200, or --suspect-ms if that is set",
  ],
  minCopies: ["the fewest replicas in a view; must match on all nodes", "2, or 1 in a one-node cluster"],
  forgetAfterMs: ["stop counting a node for majorities after N ms without a message", "never"],
  driftPercent: ["the largest difference in clock rates, in percent; must match on all nodes"],
  maxBodyBytes: ["the largest command, query or reply; must match on all nodes"],
  maxInvokeBytes: ["the largest batch of log entries sent to a backup"],
  maxInFlightBytes: ["the most unacknowledged bytes sent to one backup"],
  maxPendingEntries: ["the most entries that wait to be applied"],
  maxPendingBytes: ["the most bytes that wait to be applied"],
  maxSessionReplies: ["the most unacknowledged replies retained for one session"],
  maxSessions: ["the most sessions open at once"],
  maxSubscriptions: ["the most watches and live queries at once"],
  minSessionTtlMs: ["the shortest session TTL that a client may request"],
  maxSessionTtlMs: ["the longest session TTL that a client may request"],
  maxStateBytes: ["refuse commands that grow the state once it takes N bytes of memory", "a quarter of the heap limit"],
  maxRetainedReplyBytes: [
    "delay new commands while unacknowledged replies take N bytes",
    "64 MiB, at most 1/16 of the heap limit",
  ],
  acceptResultsThrough: [
    "last resort: accept a replay whose results differ from those served, up to log index N",
    "none",
  ],
  snapshotEveryBytes: ["take a snapshot when the log has grown by N bytes"],
  snapshotEveryEntries: ["take a snapshot after at most N log entries", "one per 8 KiB of heap limit"],
};

const names = Object.keys(meanings) as Name[];

export const coreOptionSpecs: OptionSpecs = Object.fromEntries(
  names.map((name) => {
    const [help, fallback = CORE_DEFAULTS[name]] = meanings[name];
    return [kebab(name), { type: "string", value: "N", help: `${help} (default ${fallback})` }];
  }),
);

/** The options that were given. The replica checks the ranges, which depend on each other. */
export function coreOptionsOf(args: Arguments): Partial<CoreOptions> {
  const given = names.filter((name) => args.has(kebab(name)));
  return Object.fromEntries(given.map((name) => [name, args.number(kebab(name), undefined, Number.NEGATIVE_INFINITY)]));
}

/** Rewrites the library's complaint about an option so that it names the flag or variable that the user wrote. */
export function inFlagTerms(error: unknown, args: Arguments, specs: OptionSpecs): unknown {
  if (!(error instanceof ViewstampError) || error.code !== "InvalidOptions") return error;
  const text = error.message.replace(/\b[a-z]+([A-Z][a-z]+)+\b/g, (word) =>
    Object.hasOwn(specs, kebab(word)) ? args.label(kebab(word)) : word,
  );
  return new ViewstampError(error.code, text, { cause: error.cause, data: error.data });
}
