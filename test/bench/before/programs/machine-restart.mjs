// Stops and starts a node with 50,000 entries, and changes one each time.
import { openWith, repeated } from "./lib/common.mjs";

await (await openWith("shop", 50_000)).close();
const revenue = await repeated(3, async (id) => {
  const app = await openWith("shop", 0);
  return app.machines.shop.pay(id).finally(() => app.close());
});
console.log(revenue);
