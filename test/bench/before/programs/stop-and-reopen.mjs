// Opens, writes and closes 15 times, as a script or a test suite does.
import { open } from "viewstamp";
import { repeated } from "./lib/common.mjs";

const count = await repeated(15, async () => {
  const app = await open({ data: "./data" });
  await app.kv.increment({ key: "runs" });
  return (await app.kv.get("runs").finally(() => app.close())).value;
});
console.log(count);
