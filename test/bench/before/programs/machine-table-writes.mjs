// Rewrites every row of a table of 50,000, and then single rows.
import { inFlight, openWith, repeated } from "./lib/common.mjs";

const app = await openWith("stock", 50_000);
const { stock } = app.machines;
console.log(await repeated(4, () => stock.restock(1000)), await repeated(4, () => stock.takeOneOfEach()));
await inFlight(50, 5000, (id) => stock.take(id));
console.log(await stock.total());
await app.close();
