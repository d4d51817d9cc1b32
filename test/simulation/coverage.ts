/**
 * What a campaign must have met to mean anything: every kind of fault, and every rare path of the code under test.
 * @module
 */

import { FAULTS } from "../../src/simulator/faults/faults.ts";
import { LASTING_FAULTS } from "../../src/simulator/faults/lasting.ts";
import { BOOTSTRAP_FAULTS } from "../../src/simulator/faults/timed.ts";
import { VIEW_CHANGES } from "../../src/simulator/view-changes.ts";
import { LOSSES } from "../../src/simulator/world/inode.ts";
import type { Totals } from "./campaign.ts";
import type { CampaignOverrides } from "./plan.ts";

const RARE_PATHS: readonly string[] = [
  ...["acceptedValueAdopted", "activationInterrupted", "admitGivenUp", "campaignAbandoned"],
  ...[
    "conflictDropped",
    "duelOfProposers",
    "executedInEarlierView",
    "learnerJoined",
    "logCompacted",
    "noticesSentAgain",
  ],
  ...["previousMissing", "readWaitsForExecution", "relocated", "repliedAgain", "sessionExpired", "snapshotInstalled"],
  ...["snapshotOffered", "staleTailDropped", "stickyRefusal", "pausedBackupSuspected"],
  ...["copyBegun", "machineUpgraded"],
  ...["divergedLive", "divergedInReplay", "divergenceRepaired", "leadPassedOn"],
];

/** What becomes of copies of the state, and what is made of them. */
const COPIES: readonly string[] = [
  ...["copy taken", "copy interrupted", "copy refused"],
  ...["restored from a copy", "recovered by force"],
];

/** What an operator does to the membership. */
const CHANGES: readonly string[] = ["remove decided", "lift decided", "add decided", "change refused"];

/** What becomes of locks that clients keep, or ask for in other ways. */
const KEPT_LOCKS: readonly string[] = [
  ...["kept", "revoked", "asked for its use", "settled", "declined after an answer"],
  ...["granted", "revoke"].map((type) => `"${type}" said again`),
  ...["granted in a group", "permit", "delay over", "stolen in use", "refilled"],
].map((what) => `lock ${what}`);

/** How locks are asked for, and what becomes of that. */
const REQUESTS: readonly string[] = [
  ...["lock", "group", "permit", "redlock"].flatMap((kind) => [`${kind} taken`, `${kind} called back`]),
  ...["threw under a callback", "lost under a callback"],
  ...["in its turn", "while it waits", "in the turn of a release", "when it was granted"].map(
    (when) => `taken back ${when}`,
  ),
  ...["observed with a leader", "observed without a leader"],
].map((what) => `lock ${what}`);

const TROUBLES: readonly string[] = [
  ...["frame dropped", "frame reordered", "frame repeated", "message lost"],
  ...LOSSES,
];

/** Wait for what does not come in every seed. */
const PATIENT_FAULTS: readonly string[] = ["comes back with another log", "two accepted values"];
const RARER_FAULTS: readonly string[] = ["interrupted transfer", "misses a new primary"];
const RAREST_FAULTS: readonly string[] = [
  "rot in a transfer",
  "truncation lost",
  "restarted in an upgrade",
  "time forgotten",
];
const LATE_FAULTS: ReadonlySet<string> = new Set([...PATIENT_FAULTS, ...RARER_FAULTS, ...RAREST_FAULTS]);

/** Happen in a few hundred seeds already. */
export const FAULT_KINDS: readonly string[] = [
  ...[FAULTS, BOOTSTRAP_FAULTS, LASTING_FAULTS].flatMap((kinds) => Object.keys(kinds)),
  ...["restarted beside", "all restarted beside", "several missing"],
  ...TROUBLES,
].filter((kind) => !LATE_FAULTS.has(kind));

const REQUIRED: readonly string[] = [
  ...[...PATIENT_FAULTS, ...VIEW_CHANGES, "torn end cut off", "data set aside", "several kinds of missing"],
  ...RARE_PATHS.map((name) => `path ${name}`),
  ...COPIES,
  ...CHANGES,
  ...KEPT_LOCKS,
  ...REQUESTS,
];

/** Met by two seeds in a thousand. */
const RARER: readonly string[] = [
  ...["far apart", "long transfer", "several missing from a shrunken view"],
  ...["path acceptedValueMet", "path transferResumed", "path oldNodeRefused", "path noMemberHasResults"],
  ...RARER_FAULTS,
];

/** Met by one seed in thousands. */
const RAREST: readonly string[] = [
  "path receptionGivenUp",
  "path acceptorRenewed",
  "path orphanFinished",
  ...RAREST_FAULTS,
  'lock "stolen" said again',
  "lock stolen without an answer",
];

/**
 * A chunk that cannot be restored is one of a machine that is not whole, and an entry is known to be a repetition before it is
 * stamped: where that is missed its execution says so.
 */
const NEVER: readonly string[] = ["path badSnapshotChunk", "path duplicateRecognised"];

export const KNOWN_PATHS: readonly string[] = [...REQUIRED, ...RARER, ...RAREST, ...NEVER]
  .filter((kind) => kind.startsWith("path "))
  .map((kind) => kind.slice("path ".length));

/** As many as the gate runs. */
const LEAST_SEEDS = 400;

/** From so many seeds of the usual draw on, chance has no part in it any more: one campaign in ten thousand may miss something. */
const DEMANDS: readonly { readonly seeds: number; readonly kinds: readonly string[] }[] = [
  { seeds: LEAST_SEEDS, kinds: FAULT_KINDS },
  { seeds: 1000, kinds: REQUIRED },
  { seeds: 5000, kinds: RARER },
  { seeds: 50_000, kinds: RAREST },
];

/** Why nothing is demanded of a campaign, if that is so. */
export function whyNotJudged(overrides: CampaignOverrides, { seeds, failures }: Totals): string | undefined {
  if (failures.length > 0) return "a seed has failed";
  if (Object.keys(overrides).length > 0) return "this is not the usual draw";
  return seeds < LEAST_SEEDS ? `${seeds} seeds may miss something by chance, ${LEAST_SEEDS} do not` : undefined;
}

/** What has not happened, of all that must in so many seeds. */
export function missing(totals: Totals): string[] {
  return absent(totals, ({ seeds }) => totals.seeds >= seeds);
}

/** What has not happened, and need not in so few. */
export function notMet(totals: Totals): string[] {
  return absent(totals, ({ seeds }) => totals.seeds < seeds);
}

function absent({ counts }: Totals, isMeant: (demand: (typeof DEMANDS)[number]) => boolean): string[] {
  return DEMANDS.filter(isMeant).flatMap(({ kinds }) => kinds.filter((kind) => (counts[kind] ?? 0) === 0));
}
