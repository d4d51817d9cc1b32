import { test } from "uvu";
import { sample } from "../../harness/seeds.ts";
import { checkLaw, runRepeatingSeed } from "./law.ts";

test("the law of channels holds through failovers, restarts, expiry and a full quota", async () => {
  await checkLaw(1, sample(1, 4));
});

test("each commit of one write sends its message, also to a subscriber that was away", async () => {
  await checkLaw(1, sample(1, 6), runRepeatingSeed);
});

test.run();
