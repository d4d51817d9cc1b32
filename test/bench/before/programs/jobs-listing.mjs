// Pages through 20,000 waiting jobs, and cancels them.
import { open } from "viewstamp";
import { range, repeated } from "./lib/common.mjs";

const app = await open({ data: "./data" });
await app.jobs.addMany(
  "mail",
  range(20_000).map((n) => ({ data: { to: `user${n}@example.com` } })),
);
async function countListed() {
  let count = 0;
  let after;
  do {
    const page = await app.jobs.list("mail", { state: "waiting", after });
    count += page.jobs.length;
    after = page.next;
  } while (after !== undefined);
  return count;
}
console.log(await repeated(2, countListed), await app.jobs.cancelAll("mail", "waiting"));
await app.close();
