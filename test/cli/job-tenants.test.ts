// What an operator of a queue with many tenants does with `viewstamp jobs`.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../mod.ts";
import { connectJobs, type JobClient, viewstampJobs } from "../../src/entry/jobs.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { until } from "../harness/until.ts";
import { Cluster } from "../hosting/http/cluster.ts";
import { gate } from "../services/jobs/support.ts";
import { cleanUp as stopNodes } from "../transports/recorder.ts";
import { cleanUp, saysOnly, viewstampWith } from "./support.ts";

const secret = generateSecret();
const credentialOf = (right: string) => issueCredential({ secret, subject: "operator", rights: [right] });
let cluster: Cluster;
let client: JobClient;

const jobsWith = async (right: string, line: string, ...more: string[]) => {
  const variables = { VIEWSTAMP_CLUSTER: cluster.urls[0]!, VIEWSTAMP_CREDENTIAL: await credentialOf(right) };
  return viewstampWith(variables, "jobs", ...line.split(" "), ...more);
};
const jobs = (line: string, ...more: string[]) => jobsWith("viewstampJobs:write:*", line, ...more);
const untilState = (queue: string, id: string, state: string) =>
  until(`${id} is ${state}`, async () => (await client.get(queue, id))?.state === state);

onPacedClock(test);

test.before(async () => {
  cluster = await Cluster.ready(["a"], { secret, machines: [viewstampJobs] });
  client = await connectJobs({ cluster: cluster.urls, credential: await credentialOf("admin") });
});

test("sets a retry policy and limits for each group", async () => {
  const policy = "--attempts 9 --backoff-ms 5 --max-backoff-ms 50 --jitter 0.2";
  const { out } = await jobs(`configure policy ${policy} --group-rate 5/1000 --group-max-waiting 1`);
  const groups = { groupRate: { limit: 5, perMs: 1000 }, groupMaxWaiting: 1 };
  assert.equal(JSON.parse(out), { attempts: 9, backoffMs: 5, maxBackoffMs: 50, jitter: 0.2, ...groups });
  await jobs("add policy --id a --group acme");
  assert.is((await client.get("policy", "a")).attempts, 9);
  saysOnly(await jobs("add policy --group acme"), 10, /acme/);
});

test("pauses one group, and says what stays paused or may be misspelt", async () => {
  await client.add("paused", 0, { id: "a", group: "acme" });
  assert.equal(await jobs("pause paused --group acme"), { code: 0, out: "", err: "" });
  saysOnly(await jobs("pause paused --group", "\x1b[2J"), 0, /has no job of group/);
  assert.is((await jobs("paused-groups paused")).out, "\\u001b[2J\nacme");
  assert.match((await jobs("show paused a")).out, /^State +waiting: its group is paused\n.*\nGroup +acme$/m);
  saysOnly(await jobs("resume paused"), 0, /still has paused groups/);
  saysOnly(await jobs("resume paused --group acne"), 0, /has no paused group "acne"/);
  await jobs("pause paused");
  const { out, err } = await jobs("resume paused --group acme --json");
  assert.is(out, '{"queue":"paused","group":"acme","changed":true}');
  assert.match(err, "still paused as a whole");
  assert.match((await jobs("list paused")).out, /^a +waiting .* its queue is paused /m);
});

test("lists, cancels and retries the jobs of one group or key", async () => {
  const ids = ["a1", "a2", "b1", "b2"];
  await client.addMany(
    "mend",
    ids.map((id) => ({ data: 0, id, group: id[0], key: id })),
  );
  const listed = async (flags: string) => (await jobs(`list mend ${flags}`)).out.match(/^[ab]\d/gm);
  assert.equal(await listed("--group b"), ["b1", "b2"]);
  assert.is((await jobs("cancel-all mend waiting --group a")).out, "2");
  assert.is((await jobs("cancel-all mend waiting --group a --key b1")).out, "0");
  const { out } = await jobs("retry-all mend cancelled --key a2 --json");
  assert.is(out, '{"queue":"mend","state":"cancelled","key":"a2","retried":1}');
  assert.equal(await listed("--state cancelled"), ["a1"]);
});

test("names the failed job that holds a key, and removing it frees the key", async () => {
  await jobs("configure held --failed-holds-key true --attempts 1");
  await client.addMany(
    "held",
    ["first", "second"].map((id) => ({ data: 0, id, key: "k" })),
  );
  client.work("held", ({ id }) => assert.is(id, "second"), { onError() {} });
  await untilState("held", "first", "failed");
  assert.match((await jobs("list held --key k")).out, /^second +blocked .* waits for job first of its key /m);
  await jobs("remove held first");
  assert.is((await jobs("watch held second")).code, 0);
});

test("cuts a step's backoff short", async () => {
  let tries = 0;
  const flaky = () => assert.ok(++tries > 1);
  client.work("step", (job) => job.step("call", flaky, { attempts: 2, backoffMs: 3_600_000 }), { onError() {} });
  await client.add("step", 0, { id: "a" });
  await untilState("step", "a", "delayed");
  assert.is((await jobs("reschedule step a --delay-ms 0")).code, 0);
  assert.is((await jobs("watch step a")).code, 0);
});

test("names the worker of a running job, and follows the job to its end", async () => {
  const finish = gate<string>();
  client.work("follow", () => finish);
  await client.add("follow", 0, { id: "a" });
  await untilState("follow", "a", "running");
  const { host } = await client.get("follow", "a");
  const { out } = await jobs("workers follow");
  assert.equal(out.split("\n")[1].split(/ {2,}/).slice(1), [host, "1"]);
  assert.match((await jobs("list follow")).out, `on ${host}`);
  assert.match((await jobs("show follow a")).out, host);

  const watched = jobs("watch follow a");
  await until("the watch waits", () => cluster.subscriptions("a"));
  finish.open("sent");
  assert.equal(await watched, { code: 0, out: `running 1/3; on ${host}\ndone 1/3; result "sent"`, err: "" });
});

test("read prints a job's stream, and resumes after a position", async () => {
  client.work("stream", async (job) => void (await job.stream("s", () => ["a\n\x1b[2J", { n: 1 }])));
  await client.add("stream", 0, { id: "a" });
  assert.equal(await jobs("read stream a"), { code: 0, out: '"a\\n\\u001b[2J"\n{"n":1}', err: "" });
  const [first, last] = (await jobs("read stream a --json")).out.split("\n").map((line) => JSON.parse(line));
  assert.equal([first.keep, first.step, last.end], [0, "s", "done"]);
  assert.equal(JSON.parse((await jobs(`read stream a --json --after ${first.position}`)).out), last);
  saysOnly(await jobs("read stream a --after 7"), 2, /position/);
  saysOnly(await jobs("read stream b"), 5, /has no job "b"/);
});

test("watch tells by its exit code that a job was cancelled or is missing", async () => {
  await client.add("ended", 0, { id: "a" });
  await client.cancel("ended", "a");
  const { code, out } = await jobs("watch ended a --json");
  assert.is(code, 1);
  assert.is(JSON.parse(out).state, "cancelled");
  saysOnly(await jobs("watch ended b"), 5, /has no job "b"/);
});

test("refuses bad options and missing rights, and changes nothing", async () => {
  await client.add("safe", 0, { id: "a", group: "g" });
  const changes = ["pause safe", "resume safe", "cancel-all safe waiting", "retry-all safe failed"];
  // An unset shell variable must not select the whole queue.
  for (const line of [...changes, "list safe"]) saysOnly(await jobs(line, "--group", ""), 2, /group/);
  saysOnly(await jobs("cancel-all safe waiting --key="), 2, /key/);
  saysOnly(await jobs("pause safe --key k"), 2, /does not take --key/);
  saysOnly(await jobs("prune safe done --group g"), 2, /does not take --group/);
  saysOnly(await jobs("configure safe --group g --concurrency 1"), 2, /does not take --group/);
  for (const flags of ["--jitter 2", "--attempts 0", "--failed-holds-key yes", "--backoff-ms 9 --max-backoff-ms 8"])
    saysOnly(await jobs(`configure safe --concurrency 1 ${flags}`), 2, /must|Invalid/);

  for (const line of changes) saysOnly(await jobsWith("viewstampJobs:read:safe", `${line} --group g`), 9, /write:safe/);
  for (const line of [
    "workers safe",
    "paused-groups safe",
    "watch safe a",
    "read safe a",
    "list safe --group g",
    "configure safe",
  ])
    saysOnly(await jobsWith("viewstampJobs:write:other", line), 9, /read:safe/);
  assert.is((await jobs("configure safe")).out, "{}");
  assert.is((await client.get("safe", "a")).heldBy, "noWorker");
});

test.after(async () => {
  await client.close();
  await stopNodes();
  await cleanUp();
});
test.run();
