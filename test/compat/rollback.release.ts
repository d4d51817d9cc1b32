import { test } from "uvu";
import { testRollback } from "./rollback.ts";

testRollback("three nodes");
testRollback("a shared directory");

test.run();
