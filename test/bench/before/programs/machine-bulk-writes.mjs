// Changes two thirds of 50,000 entries in one command.
import { openWith, repeated } from "./lib/common.mjs";

const app = await openWith("shop", 50_000);
const { shop } = app.machines;
await repeated(10, () => shop.discount(1));
console.log(await shop.total());
await app.close();
