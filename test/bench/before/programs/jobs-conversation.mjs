// Keeps a conversation of 300 turns in the job's data, and waits now and then.
import { open } from "viewstamp";
import { inFlight, runJob } from "./lib/common.mjs";

const app = await open({ data: "./data" });
async function chat(job) {
  const { messages } = job.data;
  for (let turn = 0; turn < 300; turn++) {
    const content = await job.step(`model ${turn}`, async () => `${messages.length} messages so far. `.repeat(20));
    messages.push({ role: "assistant", content }, { role: "user", content: "go on" });
    if (turn % 100 === 99) await job.sleep(`pause ${turn}`, 1200);
  }
  return JSON.stringify(messages).length;
}
app.jobs.work("chat", chat, { concurrency: 4 });
console.log(await inFlight(4, 4, () => runJob(app, "chat", { messages: [{ role: "user", content: "hello" }] })));
await app.close();
