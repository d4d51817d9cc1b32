/**
 * Mutants of view changes: membership, proposers and failure detection (docs/internals/view-change.md).
 * @module
 */
import type { Mutant } from "./mutant.ts";

const NEXT = "src/config/next-view.ts";
const CAMPAIGNS = "src/config/campaigns.ts";
const CONFIG = "src/config/config.ts";
const NEWEST = "src/config/newest-view.ts";
const VOTING = "src/config/voting.ts";
const GENESIS = "src/config/genesis.ts";
const LIVENESS = "src/config/liveness.ts";
const CORE = "src/rsm/core.ts";
const ADMISSION = "src/rsm/primary/admission.ts";

export const CONFIG_MUTANTS: readonly Mutant[] = [
  {
    name: "view kept in memory only",
    rules: [2, 3],
    patches: [
      {
        file: CONFIG,
        find: `this.#newest.adopt(view, this.#output.persist({ kind: "view", view }));`,
        replace: "this.#newest.adopt(view, 0);",
      },
    ],
  },
  {
    name: "view spoken of before it is durable",
    rules: [2],
    patches: [
      {
        file: CONFIG,
        find: `this.#newest.adopt(view, this.#output.persist({ kind: "view", view }));`,
        replace: `this.#newest.adopt(view, this.#output.persist({ kind: "view", view }) - 1);`,
      },
    ],
  },
  {
    name: "a view is decided with the proposer's own acceptance",
    rules: [1, 3],
    patches: [
      {
        file: CAMPAIGNS,
        find: "return proposer.onAccepted(this.#newest.self) ? proposer.value : undefined;",
        replace: "return proposer.value;",
      },
    ],
  },
  {
    name: "restarted primary leads its old view again",
    rules: [4],
    patches: [
      { file: NEWEST, find: "this.#isFromDisk = durable.view !== undefined;", replace: "this.#isFromDisk = false;" },
      {
        file: CORE,
        find: 'if (view === undefined || config.isPrimary()) this.#become({ kind: "idle" });',
        replace:
          'if (view === undefined) this.#become({ kind: "idle" });\nelse if (config.isPrimary()) this.#become(new Primary(node, view, this.#exports, now));',
      },
    ],
  },
  {
    name: "view with a member not of the view before",
    rules: [0, 3],
    patches: [
      {
        file: NEXT,
        find: "return finish(situation, { members, acceptors, primary, ...withChange(view, change) });",
        replace: `const all = [...members, ...situation.returned.values()];
  return finish(situation, { members: all, acceptors, primary, ...withChange(view, change) });`,
      },
    ],
    why: "a node that returned with an empty disk takes its old place among the members",
  },
  {
    name: "a backup admits",
    rules: [0, 3],
    patches: [
      {
        file: NEXT,
        find: "members: view.members,\n    acceptors: replaceReturned(situation, view.acceptors, view.members),",
        replace: `members: view.acceptors.filter(
      ({ id }) => findById(view.members, id) !== undefined || (situation.responders.has(id) && !situation.returned.has(id)),
    ),
    acceptors: replaceReturned(situation, view.acceptors, view.members),`,
      },
    ],
    why: "a backup that takes over also takes in the acceptors that answered its roll call",
  },
  {
    name: "learner admitted before it is level",
    rules: [3],
    patches: [
      {
        file: ADMISSION,
        within: "start",
        find: "this.#askForPromise(attempt);",
        replace: "this.#node.config.admit({ ...learner.peer, url: learner.url }, now);",
      },
    ],
    why: "being sent everything is taken for holding it",
  },
  {
    name: "the primary stamps on while it waits for the learner's promise",
    rules: [0, 3],
    patches: [
      {
        file: ADMISSION,
        find: "return this.#attempt !== undefined || this.#node.config.isAdmissionSent;",
        replace: "return this.#node.config.isAdmissionSent;",
      },
    ],
  },
  {
    name: "stamping on after the admit's accept left",
    rules: [3],
    patches: [
      {
        file: CAMPAIGNS,
        find: "if (this.#isAdmissionSent) return false;",
        replace: "this.#isAdmissionSent = false;",
      },
      // Sooner than it is really: few last for so long.
      { file: ADMISSION, find: "config.removals.admissionTimeoutMs(peer, now)", replace: "options.heartbeatMs" },
    ],
    why: "an admission that takes too long is given up, although its accept may still be chosen",
  },
  {
    name: "stamping on as soon as the admit's accept left",
    rules: [3],
    patches: [
      {
        file: ADMISSION,
        find: "return this.#attempt !== undefined || this.#node.config.isAdmissionSent;",
        replace: "return this.#attempt !== undefined && !this.#node.config.isAdmissionSent;",
      },
    ],
  },
  {
    name: "shrink below minCopies",
    rules: [15],
    patches: [
      {
        file: NEXT,
        find: "if (remaining.length >= minMembers(options, acceptors.length)) return remaining;",
        replace: "if (remaining.length >= 1) return remaining;",
      },
      {
        file: "src/config/suspicions.ts",
        find: "if (fit.length >= this.minMembers) return true;",
        replace: "if (fit.length >= 1) return true;",
      },
    ],
    why: "one lost disk then ends the cluster",
  },
  {
    name: "shrink below a majority",
    rules: [15],
    patches: [{ file: NEXT, within: "minMembers", find: "keepsMajority === true", replace: "keepsMajority === false" }],
    why: "five nodes can end up with two members, and stop when those two fail",
  },
  {
    name: "a slow learner is admitted again",
    rules: [30],
    patches: [
      {
        file: "src/rsm/primary/leadership.ts",
        find: "!isNeeded && this.#verdicts.of(progress, now) !== undefined",
        replace: "false",
      },
    ],
  },
  {
    name: "a slow primary keeps leading",
    rules: [30],
    patches: [{ file: "src/rsm/primary/demotion.ts", find: "config.passOn(fastest?.id);", replace: "" }],
  },
  {
    name: "acceptors always equal to members",
    rules: [15],
    patches: [
      {
        file: NEXT,
        find: "const acceptors = forget(remaining, members, situation.forgettable);",
        replace: "const acceptors = remaining.filter(({ id }) => findById(members, id) !== undefined);",
      },
    ],
    why: "a node that was away for a moment does not help any more to replace one that is lost",
  },
  {
    name: "stickiness to an old view's primary",
    rules: [15],
    patches: [
      {
        file: VOTING,
        find: "return contactAt !== undefined && now - contactAt <= this.#options.suspectMs && liveness.isListening(primary);",
        replace: "return contactAt !== undefined && liveness.isListening(primary);",
      },
    ],
    why: "an acceptor sticks to the primary of its view for as long as there is a connection, however silent it is",
  },
  {
    name: "a node that proposes after a newer view is asked about the older one's primary first",
    rules: [15],
    patches: [
      {
        file: CONFIG,
        find: "    const adopted = message.view.vid > this.#newest.vid ? this.#adopt(message.view, now) : undefined;\n    if (message",
        replace:
          "    if (message.view.vid > this.#newest.vid && this.liveness.isListening(primaryOf(this.view))) return undefined;\n" +
          "    const adopted = message.view.vid > this.#newest.vid ? this.#adopt(message.view, now) : undefined;\n    if (message",
      },
    ],
    why: "an acceptor that is behind, and still hears the deposed primary, helps no proposer",
    overrides: { nodes: 3, versions: 1, faults: ["misses a new primary"], lasting: "stays down" },
  },
  {
    name: "stickiness to a primary that cannot do its work",
    rules: [15],
    patches: [
      {
        file: "src/config/liveness.ts",
        find: "if (!state.impaired) state.lastContactAt = now;",
        replace: "state.lastContactAt = now;",
      },
    ],
    why: "a primary whose disk hangs keeps its place",
  },
  {
    name: "a silent backup is never removed",
    rules: [15],
    patches: [
      {
        file: CAMPAIGNS,
        find: `if (suspicions.isAny && suspicions.canShrink(now)) return { kind: "shrink" };`,
        replace: "",
      },
    ],
  },
  {
    name: "a node that has refused a dial once is dead for ever",
    rules: [15],
    patches: [{ file: LIVENESS, find: "this.#observe(peer).refused = false;", replace: "this.#observe(peer);" }],
  },
  {
    name: "accepted, undecided value left to block reads",
    rules: [15],
    patches: [{ file: CAMPAIGNS, find: `if (this.#mustFinish) return { kind: "finish" };`, replace: "" }],
    why: "reads are never confirmed again; it takes a proposer that is stopped just after its accept, and a primary that stays",
    overrides: { nodes: 3, calls: 600, work: "calls", faults: ["messages lost", "two accepted values"] },
  },
  {
    name: "the first view does not wait for everybody",
    rules: [0, 1, 6, 15],
    patches: [
      {
        file: GENESIS,
        find: "if (incarnation === undefined) return undefined;",
        replace: "if (incarnation === undefined) continue;",
      },
    ],
    why: "a later node was never fresh for the bootstrapper, which creates the cluster again if its disk is replaced",
  },
  {
    name: "a fresh node takes a late first view, of a bootstrapper that is gone",
    rules: [1, 6, 15],
    patches: [{ file: GENESIS, find: "from.incarnation === this.#sentFreshTo;", replace: 'from.incarnation !== "";' }],
    why: "it has told the next bootstrapper that it is fresh, and is counted in the view which that one makes",
  },
  {
    name: "a fresh node becomes a member of a cluster whose machines its program cannot run",
    rules: [0],
    patches: [
      {
        file: CONFIG,
        find: "if (includesIdentity(view.members, this.self) && !canRun(this.#supportedVersions, origin)) {",
        replace: "if (includesIdentity(view.members, this.self) && this.#supportedVersions.length === 0) {",
      },
    ],
    why: "it was counted on with a newer program than it has by then, and stops at the first entry",
  },
];
