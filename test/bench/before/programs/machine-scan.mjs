// Sums a field of 50,000 entries.
import { openWith, repeated } from "./lib/common.mjs";

const app = await openWith("shop", 50_000);
const { shop } = app.machines;
console.log(await repeated(40, () => shop.total()));
await app.close();
