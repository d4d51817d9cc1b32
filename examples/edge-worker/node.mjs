// One node of the cluster. `open` takes its id, its directory and the addresses from the variables that main.mjs sets.
import { open } from "viewstamp";

process.on("disconnect", () => process.exit());
await open();
