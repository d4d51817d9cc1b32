/**
 * Mutants that keep a healthy, busy cluster from serving some of its clients.
 * @module
 */
import type { Mutant } from "./mutant.ts";

function mutant(name: string, file: string, ...edits: (readonly [find: string, replace: string])[]): Mutant {
  const patches = edits.map(([find, replace]) => ({ file, find, replace }));
  const why = "Few runs of the default mix are under load.";
  return { name: `load: ${name}`, rules: [40], patches, overrides: { work: "load" }, why };
}

export const SERVICE_MUTANTS: readonly Mutant[] = [
  mutant("the kinds of work share the time in a fixed order", "src/rsm/handler-turns.ts", [
    " && (this.#queue[0]?.kind ?? kind) === kind",
    "",
  ]),
  mutant(
    "a repeated strike counts as new",
    "src/rsm/reads/slow-queries.ts",
    ["strikes > 0 && strikes === reports.get(from)?.strikes", "false"],
    ["if (!isKnown)", ""],
    ["this.#streaks.get(handler)?.has(query) !== true", "false"],
  ),
  mutant("a client gives up its place in a listen queue", "src/client/connection/primary-finder.ts", [
    "hasKept ? undefined : KEPT_DIAL_MS",
    "undefined",
  ]),
  mutant("a disk with queued writes counts as hung", "src/rsm/primary/primary.ts", [
    "durability.stalledMs(now)",
    "durability.waitedMs(now)",
  ]),
  mutant("a learner replays its old log during a transfer", "src/rsm/core.ts", [
    "const awaitsSnapshot =",
    "const awaitsSnapshot = false &&",
  ]),
  mutant("proposers on slow disks preempt each other", "src/config/campaigns.ts", [
    " && !this.#yieldsToRival(now)",
    "",
  ]),
  mutant("a learner as slow as the primary counts as stalled", "src/rsm/primary/verdicts.ts", [
    "2 * config.paces.of(config.self).lastMeanMs",
    "0",
  ]),
  mutant("a closing node takes a view change for a lost majority", "src/host/leaving.ts", [
    "2 * Object(error).data.missing.length >= acceptors.length",
    "true",
  ]),
  mutant("a local read waits for a whole transfer", "src/rsm/reads/local-reads.ts", [
    " && !this.#transfer.isReplacingLog",
    "",
  ]),
  mutant("the primary migrates before it announces the commit", "src/rsm/primary/leadership.ts", [
    " || (log.upgrades.firstAfter(log.commit) ?? Infinity) <= through",
    "",
  ]),
];
