// Prints the tables of docs/operations/monitoring.md.
import { sizingTables } from "../memory/sizing.ts";

console.log(sizingTables().join("\n\n"));
