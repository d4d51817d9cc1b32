import { test } from "uvu";
import { checkLaw } from "./law.ts";

test("the law of channels holds through fail-overs, restarts, expiry and a full quota", async () => {
  await checkLaw(1, 4);
});

test.run();
