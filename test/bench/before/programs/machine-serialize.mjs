// Writes 50,000 entries as JSON.
import { openWith, repeated } from "./lib/common.mjs";

const app = await openWith("shop", 50_000);
const { shop } = app.machines;
console.log(await repeated(10, () => shop.exportLength()));
await app.close();
