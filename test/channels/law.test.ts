import { test } from "uvu";
import { sample } from "../harness/seeds.ts";
import { checkLaw, runHeavySeed } from "./law.ts";

test("the law of channels holds through failovers, restarts, expiry and a full quota", async () => {
  await checkLaw(1, sample(1, 4));
});

test("once faults end, a subscriber hears heavy traffic over a slow link again", async () => {
  await checkLaw(2, 1, runHeavySeed);
});

test.run();
