// `viewstamp jobs` against a real node.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connectJobs } from "../../src/entry/jobs.ts";
import { cleanUp, saysOnly, serve, viewstampWith } from "./support.ts";

let url = "";
const jobs = (...args: string[]) => viewstampWith({ VIEWSTAMP_CLUSTER: url }, "jobs", ...args);

test.before(async () => {
  [url] = await serve("--memory");
});

test("adds, shows, cancels, retries and removes a job", async () => {
  const added = await jobs("add", "mail", '{"to":"ada"}', "--id", "a\x1b[2J", "--at", "2999-01-31T09:00:00+01:00");
  assert.equal(added, { code: 0, out: "a\\u001b[2J", err: "" });
  const id = "a\x1b[2J";
  assert.match((await jobs("list", "mail")).out, /\na\\u001b\[2J +delayed +0\/3 +2999-01-31T08:00:00.000Z +- +-$/);
  assert.equal(JSON.parse((await jobs("get", "mail", id)).out).data, { to: "ada" });
  saysOnly(await jobs("retry", "mail", id), 1, /it is delayed/);
  for (const action of ["cancel", "retry", "cancel"]) assert.is((await jobs(action, "mail", id)).code, 0);
  assert.is(JSON.parse((await jobs("--json")).out).counts.cancelled, 1);
  assert.is((await jobs("remove", "mail", id)).code, 0);
  assert.is((await jobs("prune", "mail", "cancelled")).out, "0");
  saysOnly(await jobs("prune", "mail", "waiting"), 2, /must be done, failed or cancelled/);
  saysOnly(await jobs("get", "mail", id), 5, /has no job/);
});

test("shows and deletes a schedule", async () => {
  await using client = await connectJobs({ cluster: url });
  await client.schedule("digest", { queue: "mail", cron: "0 9 * * *", timeZone: "Europe/Paris" });
  assert.match((await jobs("schedules")).out, /\ndigest +mail +0 9 \* \* \* \(Europe\/Paris\) +once +- +\d{4}-/);
  assert.is((await jobs("unschedule", "digest")).code, 0);
  saysOnly(await jobs("unschedule", "digest"), 5, /no schedule "digest"/);
});

test("explains a wrong command line", async () => {
  saysOnly(await jobs("mail"), 2, /no action "mail"; it has queues, list/);
  saysOnly(await jobs("cancel", "mail"), 2, /takes QUEUE ID/);
  saysOnly(await jobs("cancel", "mail", "a", "--key", "k"), 2, /does not take --key/);
  saysOnly(await jobs("add", "mail", "{to:1}"), 2, /not JSON/);
  saysOnly(await jobs("add", "mail", "--at", "2030-02-30T09:00:00Z"), 2, /--at must be a date/);
});

test.after(cleanUp);
test.run();
