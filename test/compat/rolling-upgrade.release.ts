import { test } from "uvu";
import { ROLLBACK_FLOOR } from "../../src/kernel/protocol/release.ts";
import { testUpgrade } from "./rolling-upgrade.ts";

// An old primary leads new backups.
testUpgrade({ order: ["c", "b", "a"], signal: "SIGTERM", isHeld: true });
// A new node takes over while an old backup remains.
testUpgrade({ order: ["b", "a", "c"], signal: "SIGKILL", isHeld: false, dataOf: ROLLBACK_FLOOR.name });

test.run();
