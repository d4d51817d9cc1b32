/**
 * The events that a campaign must have covered: every kind of fault, and every rare path of the code under test.
 * @module
 */

import { FAULTS } from "../../../src/testing/simulator/faults/faults.ts";
import { LASTING_FAULTS } from "../../../src/testing/simulator/faults/lasting.ts";
import { BOOTSTRAP_FAULTS } from "../../../src/testing/simulator/faults/timed.ts";
import { VIEW_CHANGES } from "../../../src/testing/simulator/view-changes.ts";
import { LOSSES } from "../../../src/testing/simulator/world/inode.ts";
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

/** Outcomes of backups and restores. */
const BACKUP_EVENTS: readonly string[] = [
  ...["copy taken", "copy interrupted", "copy refused"],
  ...["restored from a copy", "recovered by force"],
];

/** Outcomes of membership changes. */
const CHANGES: readonly string[] = ["remove decided", "lift decided", "add decided", "change refused"];

/** Events of the lock machine and the lock cache. */
const LOCK_EVENTS: readonly string[] = [
  ...["kept", "revoked", "asked for its use", "settled", "declined after an answer"],
  ...["granted", "revoke"].map((type) => `"${type}" said again`),
  ...["granted in a group", "permit", "delay over", "stolen in use", "refilled"],
].map((what) => `lock ${what}`);

/** Kinds of lock requests, and their outcomes. */
const REQUESTS: readonly string[] = [
  ...["lock", "group", "permit", "redlock"].flatMap((kind) => [`${kind} taken`, `${kind} called back`]),
  ...["threw under a callback", "lost under a callback"],
  ...["in its turn", "while it waits", "in the turn of a release", "when it was granted"].map(
    (when) => `taken back ${when}`,
  ),
  ...["observed with a leader", "observed without a leader"],
].map((what) => `lock ${what}`);

const FRAME_AND_DISK_FAULTS: readonly string[] = [
  ...["frame dropped", "frame reordered", "frame repeated", "message lost"],
  ...LOSSES,
];

/** These faults wait for a situation that not every seed has. */
const PATIENT_FAULTS: readonly string[] = ["comes back with another log", "two accepted values"];
const RARER_FAULTS: readonly string[] = ["interrupted transfer", "misses a new primary"];
const RAREST_FAULTS: readonly string[] = [
  "rot in a transfer",
  "truncation lost",
  "restarted in an upgrade",
  "time forgotten",
];
/** Pinned seeds keep their plans, which lack these. regression-seeds.test.ts requires them of later seeds. */
const OF_LATER_SEEDS: readonly string[] = ["path savedEarly", "rot before a transfer", "path corruptSnapshotFound"];
const LATE_FAULTS: ReadonlySet<string> = new Set([
  ...OF_LATER_SEEDS,
  ...PATIENT_FAULTS,
  ...RARER_FAULTS,
  ...RAREST_FAULTS,
]);

/** These occur within a few hundred seeds. */
export const FAULT_KINDS: readonly string[] = [
  ...[FAULTS, BOOTSTRAP_FAULTS, LASTING_FAULTS].flatMap((kinds) => Object.keys(kinds)),
  ...["restarted beside", "all restarted beside", "several missing"],
  ...FRAME_AND_DISK_FAULTS,
].filter((kind) => !LATE_FAULTS.has(kind));

const REQUIRED: readonly string[] = [
  ...[...PATIENT_FAULTS, ...VIEW_CHANGES, "torn end cut off", "data set aside", "several kinds of missing"],
  ...RARE_PATHS.map((name) => `path ${name}`),
  ...BACKUP_EVENTS,
  ...CHANGES,
  ...LOCK_EVENTS,
  ...REQUESTS,
];

/** These occur in about two of a thousand seeds. */
const RARER: readonly string[] = [
  ...[
    "far apart",
    "long transfer",
    "primary moved",
    "path slowNodeDemoted",
    "path slowPrimaryHandedOver",
    "several missing from a shrunken view",
  ],
  ...["path acceptedValueMet", "path transferResumed", "path oldNodeRefused", "path noMemberHasResults"],
  ...RARER_FAULTS,
];

/** These occur in one of several thousand seeds. */
const RAREST: readonly string[] = [
  "path receptionGivenUp",
  "path acceptorRenewed",
  "path orphanFinished",
  ...RAREST_FAULTS,
  'lock "stolen" said again',
  "lock stolen without an answer",
];

/**
 * Only a broken machine makes a chunk that cannot be restored. A duplicate request is recognised before it is appended.
 */
const NEVER: readonly string[] = ["path badSnapshotChunk", "path duplicateRecognised"];

/** A campaign deploys no edit. The search in `deploys` does. */
const OF_DEPLOYS: readonly string[] = ["path editDiffers"];

export const KNOWN_PATHS: readonly string[] = [
  ...OF_LATER_SEEDS,
  ...REQUIRED,
  ...RARER,
  ...RAREST,
  ...NEVER,
  ...OF_DEPLOYS,
]
  .filter((kind) => kind.startsWith("path "))
  .map((kind) => kind.slice("path ".length));

/** Fewer seeds may miss a kind of fault by chance. */
export const MIN_SEEDS = 400;

/** With this many seeds of the default mix, about one campaign in ten thousand misses an event by chance. */
const DEMANDS: readonly { readonly seeds: number; readonly kinds: readonly string[] }[] = [
  { seeds: MIN_SEEDS, kinds: FAULT_KINDS },
  { seeds: 1000, kinds: REQUIRED },
  { seeds: 5000, kinds: RARER },
  { seeds: 50_000, kinds: RAREST },
];

/** Why this campaign's coverage is not checked, or `undefined` if it is. */
export function whyNotJudged(overrides: CampaignOverrides, { seeds, failures }: Totals): string | undefined {
  if (failures.length > 0) return "a seed has failed";
  if (Object.keys(overrides).length > 0) return "this is not the usual draw";
  return seeds < MIN_SEEDS ? `${seeds} seeds may miss something by chance, ${MIN_SEEDS} do not` : undefined;
}

/** The events that did not occur but are required at this number of seeds. */
export function missing(totals: Totals): string[] {
  return absent(totals, ({ seeds }) => totals.seeds >= seeds);
}

/** The events that did not occur and are not required yet. */
export function notMet(totals: Totals): string[] {
  return absent(totals, ({ seeds }) => totals.seeds < seeds);
}

function absent({ counts }: Totals, isMeant: (demand: (typeof DEMANDS)[number]) => boolean): string[] {
  return DEMANDS.filter(isMeant).flatMap(({ kinds }) => kinds.filter((kind) => (counts[kind] ?? 0) === 0));
}
