/**
 * Real bugs that the simulator found. Unlike their seeds, these mutants stay valid when the code or the plans change.
 */
import type { Mutant } from "./mutant.ts";

export const REGRESSION_MUTANTS: readonly Mutant[] = [
  {
    name: "found: no node listens to data whose place other data had taken and that was found again",
    rules: [15],
    overrides: { faults: ["disk found again", "lost disk"] },
    why: "the node that comes back with it is heard by no peer, and stays out",
    patches: [
      {
        file: "src/kernel/config/liveness.ts",
        find: "    const state = this.#observe(from);\n    if (!state.impaired)",
        replace:
          "    const state = this.#observe(from);\n    if (!state.impaired && state !== this.#replaced.get(from.id))",
      },
      {
        file: "src/kernel/config/liveness.ts",
        find: "    this.#linked.set(peer.id, peer.incarnation);",
        replace:
          "    if (this.#stateOf(peer) !== this.#replaced.get(peer.id)) this.#linked.set(peer.id, peer.incarnation);",
      },
    ],
  },
  {
    name: "found: a connection is forgotten where a view counts another life of its node",
    rules: [15],
    overrides: { faults: ["lost disk"] },
    why: "the node cannot be reached, is removed, and is never admitted again",
    patches: [
      {
        file: "src/kernel/config/liveness.ts",
        find: "      this.#replaced.set(id, { ...this.#unseen(), incarnation: before });",
        replace:
          "      this.#replaced.set(id, { ...this.#unseen(), incarnation: before });\n      this.#linked.delete(id);",
      },
    ],
  },
  {
    name: "found: a former primary that was impaired is never heard again",
    rules: [15],
    why: "its word was not forgotten with its view: as a backup it was removed and admitted hundreds of times",
    patches: [
      {
        file: "src/kernel/config/liveness.ts",
        find: "    for (const peer of this.#peers.values()) peer.impaired = false;",
        replace: "",
      },
    ],
  },
  {
    name: "found: a wall clock that was set back hides the sleep that follows",
    rules: [12, 13],
    why: "by how much the wall clock runs ahead was counted from the last keep-alive alone",
    patches: [
      {
        file: "src/kernel/client/session/trust.ts",
        find: "if (Math.abs(moved) < MIN_JUMP_MS) return moved;",
        replace: "if (moved < MIN_JUMP_MS) return moved;",
      },
    ],
    overrides: { nodes: 1, faults: ["client sleeps after a set clock"] },
  },
  {
    name: "found: grants before and after a probe's end share a token",
    rules: [13],
    why: "the tokens of an entry were shared out among those of one step, and a probe that ended between two steps made two of them",
    patches: [
      {
        file: "src/services/locks/machine/granting.ts",
        find: "? tokensUsed(lock, at) :",
        replace: "? 0 * tokensUsed(lock, at) :",
      },
    ],
  },
  {
    name: "found: a node that was leaving is leaving for ever",
    rules: [15],
    why: "it came back in the same view, and another was lost: to remove both would have left too few, so neither was (seed 1795398339698203)",
    patches: [
      {
        file: "src/kernel/config/suspicions.ts",
        find: 'if (this.#unfit.get(peer.id)?.why === "leaving") this.#unfit.delete(peer.id);',
        replace: "",
      },
    ],
  },
];
