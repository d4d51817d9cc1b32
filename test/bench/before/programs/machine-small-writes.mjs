// Changes single entries among 50,000.
import { inFlight, openWith } from "./lib/common.mjs";

const app = await openWith("shop", 50_000);
const { shop } = app.machines;
console.log(Math.max(...(await inFlight(32, 20_000, (id) => shop.pay(id)))));
await app.close();
