// The upgrades and rollbacks that the release check leaves out.
import { test } from "uvu";
import { testRollback } from "./rollback.ts";
import { testUpgrade } from "./rolling-upgrade.ts";

testRollback("one node");
testUpgrade({ order: ["a", "c", "b"], signal: "SIGKILL", isHeld: true, dataOf: "0.6.0", switchesFirst: true });
testUpgrade({ order: ["c", "b", "a"], signal: "SIGKILL", isHeld: true });
testUpgrade({ order: ["b", "a", "c"], signal: "SIGTERM", isHeld: false });

test.run();
