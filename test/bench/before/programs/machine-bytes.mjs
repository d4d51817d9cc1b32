// Counts visits in 100 kB of bytes.
import { inFlight, openWith, sum } from "./lib/common.mjs";

const app = await openWith("shop", 0);
console.log(sum(await inFlight(32, 5000, (n) => app.machines.shop.visit((n * 37) % 1000))));
await app.close();
