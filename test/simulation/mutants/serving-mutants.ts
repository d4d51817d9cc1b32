/**
 * Mutants of reads, sessions, replies and snapshots (docs/internals/replication.md), and of the order in which the
 * driver sends messages.
 * @module
 */
import type { Mutant } from "./mutant.ts";

const SERVING = "src/rsm/primary/serving.ts";
const CONFIRMATION = "src/rsm/reads/confirmation.ts";
const STATE = "src/rsm/state/state.ts";
const SESSIONS = "src/rsm/state/sessions.ts";
const CHUNKS = "src/rsm/state/state-chunks.ts";
const LIVE = "src/rsm/primary/live-sessions.ts";

export const SERVING_MUTANTS: readonly Mutant[] = [
  {
    name: "read without a round",
    rules: [8],
    patches: [
      {
        file: SERVING,
        find: 'this.#confirmation.add({ kind: "query", client, xid, body, scope });',
        replace: 'this.#answer({ kind: "query", client, xid, body, scope }, 0);',
      },
    ],
  },
  {
    name: "read confirmed by one short of a majority",
    rules: [8],
    patches: [
      {
        file: CONFIRMATION,
        find: "if (round.confirmed.size + 1 < quorumOf(this.#view)) return [];",
        replace: "if (round.confirmed.size + 1 < quorumOf(this.#view) - 1) return [];",
      },
    ],
  },
  {
    name: "read confirmed by those that know a newer view",
    rules: [8],
    patches: [
      {
        file: "src/config/config.ts",
        find: "if (this.#newest.vid <= message.vid) return this.#voting.confirm(message);",
        replace: "if (message.vid > 0) return this.#voting.confirm(message);",
      },
    ],
  },
  {
    name: "read without the accepted-nothing condition",
    rules: [8],
    patches: [
      {
        file: "src/config/voting.ts",
        find: "const accepted = this.#newest.vid === vid && this.#newest.acceptor.accepted !== undefined;",
        replace: "const accepted = false;",
      },
      {
        file: CONFIRMATION,
        find: "if (config.acceptor.accepted !== undefined) {",
        replace: "if (config.acceptor.accepted !== undefined && !config.isPrimary()) {",
      },
    ],
    why: "acceptors that chose the next view, and have not heard that it was chosen, confirm the old one",
  },
  {
    name: "confirmations of an earlier round counted",
    rules: [8, 13],
    patches: [
      {
        file: CONFIRMATION,
        find: "if (round === undefined || message.round !== round.number) return [];",
        replace: "if (round === undefined) return [];",
      },
    ],
  },
  {
    name: "reply before commit: a skip is answered at once",
    rules: [7],
    patches: [
      {
        file: SERVING,
        find: "this.#limits.appended(live, entry, verdict);",
        replace:
          'this.#limits.appended(live, entry, verdict);\nif (message.skip) output.answer(client, { type: "reply", session: message.session, number: message.number, body: EMPTY });',
      },
    ],
  },
  {
    name: "reply before commit: a session is opened at once",
    rules: [7],
    patches: [
      {
        file: SERVING,
        within: "#onOpen",
        find: "this.#pendingBySeqno.set(entry.seqno, { client, xid });",
        replace:
          'this.#node.output.answer(client, { type: "opened", xid, session: { vid: entry.vid, seqno: entry.seqno }, ttlMs });',
      },
    ],
  },
  {
    name: "replies missing from the snapshot",
    rules: [9, 10],
    patches: [{ file: SESSIONS, find: "replies: replies.slice() };", replace: "replies: [] };" }],
  },
  {
    name: "session changed while a snapshot is taken",
    rules: [9, 10],
    patches: [{ file: STATE, find: "    this.#sessions.changes(session);\n", replace: "" }],
  },
  {
    name: "read answered before what was committed is executed",
    rules: [8],
    patches: [{ file: CONFIRMATION, find: "through: log.commit,", replace: "through: state.appliedSeqno," }],
  },
  {
    name: "last numbers missing from the snapshot",
    rules: [9, 10],
    patches: [
      {
        file: CHUNKS,
        find: "session.lastNumber = lastNumber;\n",
        replace: "session.lastNumber = acknowledgedThrough;\n",
      },
    ],
  },
  {
    name: "a reply forgotten before its client has it",
    rules: [9],
    patches: [
      {
        file: STATE,
        find: "session.acknowledge(entry.acknowledgedThrough);",
        replace: "session.acknowledge(entry.number - 1);",
      },
    ],
  },
  {
    name: "session re-created silently",
    rules: [9, 12],
    patches: [
      {
        file: STATE,
        find: "const session = this.#sessions.get(entry.session); if (session === undefined) return NOTHING;",
        replace:
          "let session = this.#sessions.get(entry.session);\nif (session === undefined) {\nsession = this.#sessions.open(entry.session, 1000);\nsession.lastNumber = entry.number - 1;\n}",
      },
      { file: SERVING, find: "import type { Session }", replace: "import { Session }" },
      {
        file: SERVING,
        find: "const live = this.#liveSession(message.session);",
        replace:
          "let live = this.#liveSession(message.session);\nif (live === undefined && !this.#mayBeNewer(message.session) && this.acceptsRequests)\nlive = this.#live.add(Object.assign(new Session(message.session, 1000), { lastNumber: message.number - 1 }), now);",
      },
    ],
    why: "a late repetition of a request whose session has ended is executed again",
    overrides: { faults: ["client cut off", "client unheard", "client pauses", "reset connections"] },
  },
  {
    name: "a retry is executed again",
    rules: [9],
    patches: [
      {
        file: STATE,
        find: `if (entry.number <= session.lastNumber) {
      return { reply: session.replyTo(entry.number), duplicate: true, notices: [] };
    }
    assert(entry.number === session.lastNumber + 1, "a session's numbers are appended consecutively");`,
        replace: "",
      },
      {
        file: SERVING,
        find: "if (message.number <= session.lastNumber) return this.#replyAgain(client, message, session);",
        replace: `if (message.number <= session.lastNumber) {
      if (this.acceptsRequests) this.#append("command", message.body, now, message.session, message);
      return undefined;
    }`,
      },
    ],
  },
  {
    name: "running hash begins anew after a snapshot",
    rules: [10],
    patches: [{ file: STATE, find: "this.#hash = header.hash;", replace: "this.#hash = 0;" }],
  },
  {
    name: "replicated time not in the snapshot",
    rules: [10],
    patches: [{ file: STATE, find: "this.#time = header.time;", replace: "this.#time = 0;" }],
  },
  {
    name: "a machine's time is the wall clock",
    rules: [10],
    patches: [
      { file: "src/machine/step-context.ts", find: "this.now = context.now;", replace: "this.now = Date.now();" },
    ],
    why: "no reply of the machines here depends on it: only the states differ",
  },
  {
    name: "keep-alive confirmed after the session's end was stamped",
    rules: [12, 13],
    patches: [
      { file: SERVING, within: "#onKeepAlive", find: "if (live.ending) return SESSION_ENDING;", replace: "" },
      { file: SERVING, within: "#answerKeepAlive", find: "if (live.ending)", replace: "if (false)" },
    ],
  },
  {
    name: "no full TTL after an activation",
    rules: [12, 13],
    patches: [
      {
        file: SERVING,
        find: "this.#live.begin(this.#node.state.sessions, now);",
        replace: "this.#live.begin(this.#node.state.sessions, now - 500);",
      },
    ],
  },
  {
    name: "the primary ends a session after half its TTL",
    rules: [12, 13],
    patches: [
      {
        file: LIVE,
        find: "?? this.#begunAt) + session.ttlMs;",
        replace: "?? this.#begunAt) + session.ttlMs / 2;",
      },
      {
        file: LIVE,
        find: "this.#checkAt = Math.min(this.#checkAt, now + session.ttlMs);",
        replace: "this.#checkAt = Math.min(this.#checkAt, now + session.ttlMs / 2);",
      },
    ],
  },
  {
    name: "silent sessions are never ended",
    rules: [12, 14, 15],
    patches: [{ file: LIVE, find: "return this.isScanning || now >= this.#checkAt;", replace: "return now < 0;" }],
    why: "what a dead client holds is never free again",
  },
  {
    name: "only the first few sessions are looked at for silence",
    rules: [12, 14, 15],
    patches: [
      {
        file: LIVE,
        find: "      this.#isLong = true;\n      return undefined;",
        replace: "      break;",
      },
    ],
    why: "some must be open before the one whose client dies, and with a lock that others want",
    overrides: { clients: 12, work: "locks", faults: ["client dies"] },
  },
  {
    name: "the end of a session is confirmed when it is stamped",
    rules: [7],
    patches: [
      {
        file: SERVING,
        within: "#onEnd",
        find: "this.#pendingBySeqno.set(entry.seqno, { client, xid });",
        replace: 'this.#node.output.answer(client, { type: "ended", xid });',
      },
    ],
  },
  {
    name: "a change of the membership is confirmed before it is decided",
    rules: [7],
    patches: [
      {
        file: "src/rsm/membership/changes.ts",
        find: "    config.change(change, now);",
        replace: `    config.change(change, now);
    output.answer(client, { type: "changed", xid: message.xid, vid: view.vid + 1 }, config.viewWrite);`,
      },
    ],
  },
  {
    name: "replies that the client has seen count as kept",
    rules: [15],
    patches: [
      {
        file: SERVING,
        find: "Math.max(session.acknowledgedThrough, acknowledged)",
        replace: "Math.min(0, acknowledged)",
      },
    ],
  },
  {
    name: "what is executed still counts as outstanding",
    rules: [15],
    patches: [
      {
        file: SERVING,
        find: "if (entry.seqno > this.#leadership.start) this.#pendingBytes -= entry.bytes.length;",
        replace: "",
      },
    ],
  },
  {
    name: "of a session in several chunks only the last is restored",
    rules: [0, 7, 9, 10],
    patches: [
      {
        file: CHUNKS,
        find: "table.get({ vid, seqno }) ?? new Session({ vid, seqno }, ttlMs);",
        replace: "new Session({ vid, seqno }, ttlMs);",
      },
    ],
  },
  {
    name: "a transfer ends with the first chunks",
    rules: [15],
    patches: [
      {
        file: "src/rsm/primary/transfer.ts",
        find: "const end = Math.min(transfer.wanted + WINDOW_CHUNKS, snapshot.chunks);",
        replace: "const end = Math.min(WINDOW_CHUNKS, snapshot.chunks);",
      },
    ],
  },
  {
    name: "notices not sent again by a new primary",
    rules: [14, 15],
    patches: [
      {
        file: SERVING,
        find: "const outstanding = state.machine.outstanding(live.session.id);",
        replace: "const outstanding: readonly Uint8Array[] = state.machine.outstanding(live.session.id).slice(0, 0);",
      },
    ],
  },
  {
    name: "messages leave before the disk has what they promise",
    rules: [2],
    patches: [
      {
        file: "src/replica/write-batcher.ts",
        find: "if (after <= this.#durable) sink.push(message);",
        replace: "if (after <= this.#written) sink.push(message);",
      },
    ],
  },
  {
    name: "a node keeps one incarnation whatever becomes of its data",
    rules: [1, 3, 6, 15],
    patches: [
      {
        file: "src/replica/boot.ts",
        find: "const identity = { incarnation: environment.randomId(), clusterId: durable.setAside?.clusterId };",
        replace: `const identity = { incarnation: "0123456789abcdef", clusterId: durable.setAside?.clusterId };`,
      },
    ],
    why: "a new disk under an old identity: what it has promised, accepted and logged is gone, and counted",
  },
];
