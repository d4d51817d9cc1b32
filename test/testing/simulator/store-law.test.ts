// The five laws of stores in simulated clusters. STORE_SEEDS sets their number, STORE_ROUNDS the length of each run,
// and VIEWSTAMP_SEED the first seed.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulate } from "../../../src/testing/simulator/simulate.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { board, checkLaws, newNotes, newTally, workload } from "../../kernel/client/store-law.ts";

async function search(firstSeed: number, seeds: number, rounds: number) {
  const tally = newTally();
  const { ok, text } = await simulate({
    machine: board,
    firstSeed,
    seeds,
    clients: 3,
    rounds,
    workload,
    notes: newNotes,
    check: ({ state, notes }) => checkLaws([...state.log.values()], notes, tally),
  });
  assert.ok(ok, text);
  return tally;
}

test("the laws hold through reconnects, failovers and other clients' writes", async () => {
  const { STORE_SEEDS = sample(2, 20), STORE_ROUNDS = 10 } = process.env;
  const tally = await search(SEED, Number(STORE_SEEDS), Number(STORE_ROUNDS));
  assert.ok(tally.patched > 0 && tally.unknownDone > 0 && tally.syncs > 0, JSON.stringify(tally));
  if (process.env["STORE_SEEDS"]) console.log(tally);
});

test("sync waits for the stores that a new primary has refused for the moment", () => search(711_291, 1, 3));

test.run();
