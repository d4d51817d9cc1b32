// A cluster that began with viewstamp/kernel may have full nodes among its members, and their replay of its log.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { replicated } from "../../src/kernel/machine/replicated.ts";
import { decodeReply } from "../../src/kernel/protocol/calls.ts";
import { BARE_HOST } from "../../src/kernel/replica/setup/host.ts";
import { assemble } from "../../src/services/assembly/machines.ts";
import { kv } from "../../src/services/kv/machine.ts";
import { locks } from "../../src/services/locks/machine/machine.ts";
import { SEED, sample } from "../harness/seeds.ts";
import { buildOf } from "./build.ts";
import { describe, differenceOf, drained, type Entry, Replica } from "./replica.ts";
import { generate } from "./runs.ts";

const build = await buildOf();

/** A replica of the machines that a node gets from `assembleWith`. */
function replicaOf(assembleWith: typeof assemble): Replica {
  const { machines, passive, system } = assembleWith([kv, locks], []);
  const replica = new Replica({ ...build, replicated: () => replicated([...machines, ...passive, system]) });
  // `execute` reads the account of the jobs here, and neither replica runs them.
  replica.router = { find: () => undefined };
  return replica;
}

test("a full replica executes any log of the kernel to the same replies, notices, deadlines and snapshots", () => {
  const replies = new Map<string, number>();
  for (let seed = SEED; seed < SEED + sample(4, 24); seed++) {
    const [alone, full] = [replicaOf(BARE_HOST.assemble), replicaOf(assemble)];
    const origin = alone.machine.versions;
    // The generator also makes commits, calls of the gateway and of the jobs, and the ticks of every service.
    generate(build, seed, (entry: Entry) => {
      const logged = entry.versions === undefined ? entry : { ...entry, versions: origin };
      // Each restores what the other has saved.
      if (entry.kind === "restart") {
        const [ofKernel, ofFull] = [alone, full].map(({ machine }) => drained<Uint8Array>(machine.snapshot()));
        alone.restore(ofFull);
        full.restore(ofKernel);
      }
      const [outcome, replayed] = [alone.execute(logged), full.execute(logged)];
      // A query is in no log, and a full node answers one that the gateway has wrapped.
      const difference = entry.kind === "query" ? undefined : differenceOf(outcome, replayed);
      assert.is(difference, undefined, `seed ${seed}, ${describe(logged)}${difference}`);
      const reply = entry.kind === "command" ? decodeReply(outcome.reply) : undefined;
      const kind = reply?.type === "failed" ? reply.text : reply?.type;
      if (kind !== undefined) replies.set(kind, (replies.get(kind) ?? 0) + 1);
      return outcome;
    });
  }
  for (const kind of ["ok", 'the cluster runs no machine "~system"', 'the cluster runs no machine "viewstampJobs"'])
    assert.ok(replies.get(kind) > 20, `${replies.get(kind)} replies of the kind ${kind}`);
});

test.run();
