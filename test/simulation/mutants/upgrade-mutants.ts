/**
 * Mutants of machine upgrades: when a cluster switches, which nodes may join, and which version executes an entry.
 * @module
 */
import type { CampaignOverrides } from "../plan.ts";
import type { Mutant } from "./mutant.ts";

/** The usual draw upgrades half of its clusters, and few of them at an unhappy moment. */
const UPGRADES: CampaignOverrides = {
  versions: 3,
  faults: [
    "newer program",
    "older program",
    "left behind",
    "kill",
    "slow disk",
    "crash at a message",
    "cut off at a message",
  ],
};

export const UPGRADE_MUTANTS: readonly Mutant[] = [
  {
    name: "a machine answers calls before the cluster has added it",
    rules: [8, 10],
    patches: [
      {
        file: "src/machine/router.ts",
        find: "for (const runner of this.#running) if (runner.name === name) return runner;",
        replace: "if (this.all.has(name)) return this.all.get(name);",
      },
    ],
  },
  {
    name: "upgrade entry appended before all members have promised that they can",
    rules: [2],
    patches: [
      {
        file: "src/rsm/upgrade/upgrade.ts",
        find: "return this.#members().every((member) => hasPromised(member, to)) ? to : undefined;",
        replace: "return to;",
      },
    ],
  },
  {
    name: "upgrade entry appended before the primary's own promise is durable",
    rules: [2],
    patches: [
      {
        file: "src/rsm/upgrade/upgrade.ts",
        find: "if (this.#node.durability.write < attempt.ownWrite) return undefined;",
        replace: "",
      },
    ],
    overrides: UPGRADES,
    why: "its disk must be slower than the way to the others and theirs",
  },
  {
    name: "ready is said before the promise is durable",
    rules: [2],
    patches: [
      {
        file: "src/rsm/backup/following.ts",
        find: "const after = Math.max(machinesRecord.promise(versions), config.viewWrite);",
        replace: "machinesRecord.promise(versions);\n    const after = config.viewWrite;",
      },
    ],
  },
  {
    name: "upgrade of what only the primary can run",
    rules: [0, 2],
    patches: [
      {
        file: "src/rsm/upgrade/upgrade.ts",
        find: "this.#newestOf([offered, ...(builds as (readonly SupportedVersions[])[])])",
        replace: "this.#newestOf([offered])",
      },
      {
        file: "src/rsm/backup/following.ts",
        find: "!readiness.canPromise(versions, log.commit)",
        replace: "versions.length === 0",
      },
    ],
  },
  {
    name: "an upgrade to older versions",
    rules: [0, 9, 10],
    patches: [
      {
        file: "src/rsm/upgrade/upgrade.ts",
        find: "isOlder(to, state.versions) ? undefined : ",
        replace: "",
      },
    ],
    overrides: { nodes: 2, versions: 3, faults: ["newer program", "restarted in an upgrade"] },
    why: "a member must report old versions to a new view while it replays the upgrade, and its next report must be lost",
  },
  {
    name: "entries of version n replayed by n + 1 after a restart",
    rules: [0, 7, 9, 10],
    patches: [{ file: "src/rsm/state/applier.ts", find: "state.begin(config.origin);", replace: "" }],
  },
  {
    name: "a snapshot of version n restored by n + 1",
    rules: [0, 7, 9, 10],
    patches: [
      {
        file: "src/machine/snapshot.ts",
        find: "new Incoming(machine, version,",
        replace: "new Incoming(machine, machine.versions.at(-1)!,",
      },
    ],
  },
  {
    name: "old node admitted after the switch",
    rules: [0, 10],
    patches: [
      {
        file: "src/rsm/primary/leadership.ts",
        find: "if (!this.#canFollow(progress, log.end)) return this.#refuseOldBuild(progress, log.end);",
        replace: "",
      },
    ],
    overrides: UPGRADES,
    why: "a node must be away while all others are upgraded",
  },
  {
    name: "the state is not migrated",
    rules: [9, 10],
    patches: [
      {
        file: "src/machine/runner/migration.ts",
        find: "state = migratedState(next, state, how);",
        replace: "migratedState(next, state, how);",
      },
    ],
  },
];
