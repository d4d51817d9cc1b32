// Deletes entries, and refuses every third command after its delete.
import { inFlight, openWith } from "./lib/common.mjs";

const app = await openWith("shop", 50_000);
const { shop } = app.machines;
const codes = await inFlight(8, 900, (id) => shop.cancel(id).catch(({ code }) => code));
console.log(codes.filter(Boolean).length, "refused, total", await shop.total());
await app.close();
