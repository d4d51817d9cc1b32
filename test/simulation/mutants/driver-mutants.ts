/**
 * Mutants of the I/O driver, of recovery after a crash, and of answers to clients.
 * @module
 */
import type { Mutant } from "./mutant.ts";

export const DRIVER_MUTANTS: readonly Mutant[] = [
  {
    name: "a timer is left behind at every tick",
    rules: [15],
    patches: [
      {
        file: "src/replica/ticker.ts",
        find: "this.#timer = environment.setTimer(",
        replace: `environment.setTimer(1e9, () => {});
    this.#timer = environment.setTimer(`,
      },
    ],
  },
  {
    name: "invoked leaves before the drop of a stale tail is durable",
    rules: [2],
    patches: [
      {
        file: "src/rsm/backup/following.ts",
        find: "if (!durability.isTruncated || durability.write < config.viewWrite) return;",
        replace: "if (durability.write < config.viewWrite) return;",
      },
    ],
  },
  {
    name: "one completed write lets all leave that waits for later ones",
    rules: [2],
    patches: [
      {
        file: "src/replica/write-batcher.ts",
        find: "next !== undefined && next.after <= through;",
        replace: "next !== undefined;",
      },
    ],
  },
  {
    name: "a completed write counts for what was written since",
    rules: [2],
    patches: [
      {
        file: "src/replica/write-batcher.ts",
        find: "if (error === undefined) this.#completed(through);",
        replace: "if (error === undefined) this.#completed(Math.max(through, this.#written));",
      },
    ],
  },
  {
    name: "a torn end is not cut off",
    rules: [11],
    patches: [
      {
        file: "src/storage/recovery.ts",
        find: "inventory.bytesOf.get(name) !== end",
        replace: "inventory.bytesOf.get(name) === undefined",
      },
    ],
  },
  {
    name: "corrupt data is quarantined, and that is forgotten at once",
    rules: [11],
    patches: [
      {
        file: "src/storage/recovery.ts",
        find: "yield* quarantineFiles(disk, note, randomId(), inventory);",
        replace: "yield* quarantineFiles(disk, note, randomId(), inventory); note = finding.note;",
      },
    ],
  },
  {
    name: "a snapshot's name is not synced",
    rules: [11, 15],
    patches: [
      {
        file: "src/storage/snapshot-writer.ts",
        find: "    yield (done) => disk.syncDirectory(done);\n",
        replace: "",
      },
    ],
  },
  {
    name: "the primary's own acceptance does not stop what it confirms",
    rules: [8, 13],
    patches: [
      {
        file: "src/rsm/reads/confirmation.ts",
        find: "if (config.acceptor.accepted !== undefined) {",
        replace: "if (config.acceptor.accepted !== undefined && config.viewWrite < 0) {",
      },
    ],
  },
  {
    name: "what was stamped is not answered when its view is over",
    rules: [15],
    patches: [{ file: "src/rsm/primary/serving.ts", within: "end", find: "this.#refuseUncommitted();", replace: "" }],
  },
  {
    name: "keep-alive confirmed without a round",
    rules: [13],
    patches: [
      {
        file: "src/rsm/primary/serving.ts",
        within: "#confirmKeepAlive",
        find: "this.#confirmation.add(",
        replace: "this.#answerKeepAlive(",
      },
    ],
  },
  {
    name: "which replies a client has is missing from the snapshot",
    rules: [0, 10],
    patches: [
      {
        file: "src/rsm/state/state-chunks.ts",
        find: "    session.acknowledge(acknowledgedThrough);\n",
        replace: "    void acknowledgedThrough;\n",
      },
    ],
  },
  {
    name: "a long TTL comes back from a snapshot as a short one",
    rules: [10],
    patches: [
      {
        file: "src/rsm/state/state-chunks.ts",
        find: "?? new Session({ vid, seqno }, ttlMs);",
        replace: "?? new Session({ vid, seqno }, Math.min(ttlMs, 1000));",
      },
    ],
  },
  {
    name: "a client acknowledges replies that it does not have",
    rules: [9, 12],
    patches: [
      {
        file: "src/client/session/requests.ts",
        find: "acknowledgedThrough: this.#oldest - 1, skip",
        replace: "acknowledgedThrough: number - 1, skip",
      },
    ],
  },
  {
    name: "a query is not asked again on a new connection",
    rules: [15],
    patches: [
      {
        file: "src/client/session/questions.ts",
        find: "      question.sent = false;\n      (question",
        replace: "      if (question.sent) continue;\n      (question",
      },
    ],
  },
  {
    name: "the calls of a session that is over are said not to be done",
    rules: [8, 9],
    patches: [
      {
        file: "src/client/session/session-keeper.ts",
        find: "expiredError(id, reason, outcomeUnknown)",
        replace: 'expiredError(id, reason, outcomeUnknown && reason === "")',
      },
    ],
  },
];
