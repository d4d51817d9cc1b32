import { test } from "uvu";
import { checkLaw, runHeavySeed } from "./law.ts";

test("once faults end, a subscriber hears heavy traffic over a slow link again", async () => {
  await checkLaw(2, 1, runHeavySeed);
});

test.run();
