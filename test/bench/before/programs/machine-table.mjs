// Scans a table of 50,000 rows in commands and queries.
import { openWith, repeated } from "./lib/common.mjs";

const app = await openWith("stock", 50_000);
const { stock } = app.machines;
console.log(await repeated(8, (n) => stock.restock(n + 1)), await repeated(8, () => stock.total()));
await app.close();
