import { test } from "uvu";
import { testRollback } from "./rollback.ts";

testRollback("three nodes", { hasFloorData: true });
testRollback("a shared directory");

test.run();
