/**
 * Mutants of backups, restores and forced recovery.
 * @module
 */
import type { Mutant } from "./mutant.ts";

export const BACKUP_MUTANTS: readonly Mutant[] = [
  {
    name: "a copy begins without asking whether this is still the primary",
    rules: [8],
    patches: [
      {
        file: "src/rsm/primary/serving.ts",
        find: 'this.#confirmation.add({ kind: "copy", client, xid });',
        replace: "this.#exports.begin(client, xid);",
      },
    ],
  },
  {
    name: "a chunk of a copy is left out",
    rules: [10],
    patches: [
      {
        file: "src/rsm/snapshots/exports.ts",
        find: "    begun.next++;\n",
        replace: "    if (begun.next++ === 1) begun.chunks.next();\n",
      },
    ],
  },
  {
    name: "a copy goes on with the state as it is by then",
    rules: [10],
    patches: [
      {
        file: "src/rsm/snapshots/exports.ts",
        find: "    const chunk = attempt(() => begun.chunks.next());\n",
        replace: `    const later = this.#node.state.snapshot();
    for (let skip = 0; skip < begun.next; skip++) later.next();
    const chunk = attempt(() => later.next());
`,
      },
    ],
  },
  {
    name: "a copy is said to be of the machines that ran when it was asked for",
    rules: [10],
    patches: [
      {
        file: "src/client/admin/backup.ts",
        find: "if (sameVersions(await askMachines(), machines)) return",
        replace: "if (await askMachines()) return",
      },
    ],
    why: "an upgrade comes between",
    overrides: { versions: 3, faults: ["newer program", "kill"] },
  },
  {
    name: "a new cluster goes on at the places of the old one",
    rules: [13],
    patches: [
      {
        file: "src/offline/relocation.ts",
        find: "return { vid: Math.max(1, vid), seqno: Math.max(1, seqno + skip) };",
        replace: "return { vid: Math.max(1, vid), seqno: seqno + 0 * skip };",
      },
    ],
  },
  {
    name: "recovery by force: half of what came after the snapshot is left out",
    rules: [7],
    patches: [
      {
        file: "src/offline/new-cluster.ts",
        find: "for (const entry of entries) state.apply(",
        replace: "for (const entry of entries.slice(0, entries.length >> 1)) state.apply(",
      },
    ],
  },
];
