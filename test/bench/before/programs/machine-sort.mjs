// Sorts 50,000 entries for the first three.
import { openWith, repeated } from "./lib/common.mjs";

const app = await openWith("shop", 50_000);
const { shop } = app.machines;
console.log((await repeated(10, () => shop.top(3))).map(({ id }) => id));
await app.close();
