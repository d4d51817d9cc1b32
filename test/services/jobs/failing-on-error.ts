// Fails one job under the `onError` that the argument names, and says whether the process has lived through it.
import process from "node:process";
import { openTest } from "../../../src/entry/testing.ts";

const rethrow = (error) => {
  throw error;
};
const onError = {
  stringifies: (_, job) => JSON.stringify(job),
  stringifiesLater: async (_, job) => JSON.stringify(await job),
  handlesItsPromise() {
    const sent = Promise.reject(new Error("the log is down"));
    sent.catch(() => {});
    return sent;
  },
  rethrows: rethrow,
  rethrowsLater: async (error) => rethrow(error),
  throwsAnother: () => rethrow(new Error("stop")),
}[process.argv.at(-1)];

const app = await openTest();
app.jobs.work("mail", () => rethrow(new TypeError("fetch failed")), { onError });
await app.jobs.add("mail", "ada", { id: "1", attempts: 1 });
await app.advance(1000);
await app.close();
console.log("lives");
