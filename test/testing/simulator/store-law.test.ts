// The five laws of stores in simulated clusters. STORE_SEEDS sets their number, STORE_ROUNDS the length of each run,
// and VIEWSTAMP_SEED the first seed.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { simulate } from "../../../src/testing/simulator/simulate.ts";
import { SEED, sample } from "../../harness/seeds.ts";
import { board, checkLaws, newNotes, newTally, workload } from "../../kernel/client/store-law.ts";

test("the laws hold through reconnects, failovers and other clients' writes", async () => {
  const tally = newTally();
  const { ok, text } = await simulate({
    machine: board,
    firstSeed: SEED,
    seeds: Number(process.env["STORE_SEEDS"] ?? sample(2, 20)),
    clients: 3,
    rounds: Number(process.env["STORE_ROUNDS"] ?? 10),
    workload,
    notes: newNotes,
    check: ({ state, notes }) => checkLaws([...state.log.values()], notes, tally),
  });
  assert.ok(ok, text);
  assert.ok(tally.patched > 0 && tally.unknownDone > 0 && tally.syncs > 0, JSON.stringify(tally));
  if (process.env["STORE_SEEDS"]) console.log(tally);
});

test.run();
