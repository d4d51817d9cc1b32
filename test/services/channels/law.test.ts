import { test } from "uvu";
import { sample } from "../../harness/seeds.ts";
import { checkLaw } from "./law.ts";

test("the law of channels holds through failovers, restarts, expiry and a full quota", async () => {
  await checkLaw(1, sample(1, 4));
});

test.run();
