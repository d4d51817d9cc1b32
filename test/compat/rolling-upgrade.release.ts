import { test } from "uvu";
import { testUpgrade } from "./rolling-upgrade.ts";

// An old primary leads new backups.
testUpgrade({ order: ["c", "b", "a"], signal: "SIGTERM", isHeld: true });
// A new node takes over while an old backup remains, in a cluster that has yet to make the last release's switch.
testUpgrade({ order: ["b", "a", "c"], signal: "SIGKILL", isHeld: false, dataOf: "0.15.0" });

test.run();
