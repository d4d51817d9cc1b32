// Mutants of Paxos and of the choice of views.
import type { Mutant } from "./mutant.ts";

const ACCEPTOR = "src/kernel/paxos/acceptor.ts";
const PROPOSER = "src/kernel/paxos/proposer.ts";
const NEWEST = "src/kernel/config/newest-view.ts";
const CAMPAIGNS = "src/kernel/config/campaigns.ts";
const VOTING = "src/kernel/config/voting.ts";
const CONFIG = "src/kernel/config/config.ts";
const CORE = "src/kernel/rsm/core.ts";
const ADMISSION = "src/kernel/rsm/primary/admission.ts";
const NEXT = "src/kernel/config/next-view.ts";
const GENESIS = "src/kernel/config/genesis.ts";

export const VIEW_MUTANTS: readonly Mutant[] = [
  {
    name: "accept below the promise",
    rules: [1],
    patches: [
      {
        file: ACCEPTOR,
        find: "accept(ballot: Ballot, value: View): boolean {\n    if (this.#isBelowPromise(ballot)) return false;",
        replace: "accept(ballot: Ballot, value: View): boolean {",
      },
    ],
  },
  {
    name: "promise below an earlier promise",
    rules: [1],
    patches: [
      {
        file: ACCEPTOR,
        find: "prepare(ballot: Ballot): boolean {\n    if (this.#isBelowPromise(ballot)) return false;",
        replace: "prepare(ballot: Ballot): boolean {",
      },
    ],
  },
  {
    name: "highest accepted value ignored",
    rules: [1],
    patches: [{ file: PROPOSER, find: "return this.#highest?.value;", replace: "return undefined;" }],
  },
  {
    name: "one short of a majority accepts",
    rules: [1, 3],
    patches: [
      {
        file: PROPOSER,
        find: "this.accepted.size >= quorumOf(this.base);",
        replace: "this.accepted.size >= quorumOf(this.base) - 1;",
      },
    ],
  },
  {
    name: "accepted value forgotten at restart",
    rules: [1, 2],
    patches: [
      {
        file: NEWEST,
        find: "(durable.view?.vid ?? 0) + 1, durable.promised, durable.accepted",
        replace: "(durable.view?.vid ?? 0) + 1, durable.promised, undefined",
      },
    ],
  },
  {
    name: "ballot used again after restart",
    rules: [1],
    patches: [
      {
        file: CAMPAIGNS,
        find: "const ballot = { round: Math.max(acceptor.round, this.#seenRound) + 1, node: self.id };",
        replace: `const own = this.#newest.isFromDisk && this.#failures === 0 && acceptor.promised?.node === self.id;
    const ballot = { round: Math.max(acceptor.round, this.#seenRound) + (own ? 0 : 1), node: self.id };`,
      },
    ],
    why: "a proposer goes on with the ballot that it had promised itself, and may propose another value under it",
  },
  {
    name: "promise leaves before it is durable",
    rules: [2],
    patches: [
      {
        file: VOTING,
        find: "this.#output.send(from.id, promise, after);",
        replace: "this.#output.send(from.id, promise, Math.min(after, this.#newest.write));",
      },
    ],
  },
  {
    name: "a wiped acceptor votes as its old self",
    rules: [1, 3, 6],
    patches: [
      {
        file: PROPOSER,
        find: "if (!includesIdentity(this.base.acceptors, from)) return;",
        replace: "if (!this.base.acceptors.some(({ id }) => id === from.id)) return;",
      },
      {
        file: PROPOSER,
        find: "if (this.#value === undefined || !includesIdentity(this.base.acceptors, from)) return false;",
        replace:
          "if (this.#value === undefined || !this.base.acceptors.some(({ id }) => id === from.id)) return false;",
      },
      {
        file: NEWEST,
        find: "return this.#view !== undefined && includesIdentity(this.#view.acceptors, node);",
        replace: "return this.#view !== undefined && this.#view.acceptors.some(({ id }) => id === node.id);",
      },
    ],
    why: "acceptors are told by their id alone, the incarnation does not count",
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
    name: "learner admitted before it is level",
    rules: [3],
    patches: [
      {
        file: ADMISSION,
        find: "now); this.#askForPromise(attempt);",
        replace: "now); this.#node.config.campaigns.admit({ ...learner.peer, url: learner.url }, now);",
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
        find: "return this.#attempt !== undefined || this.#node.config.campaigns.isAdmissionSent;",
        replace: "return this.#node.config.campaigns.isAdmissionSent;",
      },
    ],
  },
  {
    name: "shrink below a majority",
    rules: [15],
    patches: [{ file: NEXT, find: "keepsMajority === true", replace: "keepsMajority === false" }],
    why: "five nodes can end up with two members, and stop when those two fail",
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
    name: "a slow learner is admitted again",
    rules: [30],
    patches: [
      {
        file: "src/kernel/rsm/primary/learners.ts",
        find: "!isNeeded && this.#verdicts.of(progress, now) !== undefined",
        replace: "false",
      },
    ],
  },
];
