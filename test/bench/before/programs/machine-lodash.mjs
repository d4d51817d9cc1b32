// Groups 50,000 entries with lodash.
import { openWith, repeated } from "./lib/common.mjs";

const app = await openWith("shop", 50_000);
const { shop } = app.machines;
console.log(await repeated(10, () => shop.bestCustomer()));
await app.close();
