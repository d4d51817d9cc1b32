// Every route of the HTTP API, against callers that must not read or change anything.
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { generateSecret, issueCredential } from "../../../mod.ts";
import { builtInMachines } from "../../../src/hosting/host/machines.ts";
import { openApi } from "../../../src/hosting/http/api/openapi.ts";
import { loadSecurity } from "../../../src/hosting/setup/platform.ts";
import { nodeCredential } from "../../../src/kernel/auth/node-credential.ts";
import { onPacedClock } from "../../harness/paced-clock.ts";
import { acquisition, bodyOf, outcome, TestNode } from "../../kernel/auth/kit.ts";
import { cleanUp } from "../../transports/recorder.ts";
import { Api, type Init, keyed } from "./api.ts";
import { Cluster } from "./cluster.ts";

const secret = generateSecret();
const credential = (subject: string, more: object = {}): Promise<string> =>
  issueCredential({ secret, subject, rights: [`kv:write:${subject}/*`, `locks:write:${subject}/*`], ...more });

/** The operation, the request, and what a caller with another prefix is told. Without that, the caller is served. */
type Row = readonly [operation: string, route: string, init: Init, lacks?: string];

const queue = "billing/mail";
const JOB_COMMANDS = {
  addMany: { queue, jobs: [{}] },
  configure: { queue, concurrency: 1 },
  pause: queue,
  resume: queue,
  pauseGroup: { queue, group: "g" },
  resumeGroup: { queue, group: "g" },
  retryMatching: { queue, state: "failed", group: "g" },
  cancelMatching: { queue, state: "waiting", key: "k" },
  remove: { queue, id: "j" },
  retry: { queue, id: "j" },
  cancel: { queue, id: "j" },
  reschedule: { queue, id: "j", delayMs: 1 },
  retryAll: { queue, state: "failed" },
  prune: { queue, state: "done" },
  pruneBatch: { queue, state: "done" },
  cancelAll: { queue, state: "waiting" },
  send: { queue, id: "j", name: "m" },
  runSchedule: { queue, name: "s" },
  unschedule: { queue, name: "s" },
};
const JOB_QUERIES = {
  readStep: { queue, id: "j", name: "s" },
  get: { queue, id: "j" },
  list: { queue },
  queue,
  workers: { queue },
  pausedGroups: { queue },
  counts: queue,
};

const singleRows: readonly Row[] = [
  ["getKey", "GET /v1/kv/billing/key", {}, "kv:read:billing/key"],
  ["getKey", "GET /v1/kv/shipping/%2E%2E/billing/key", {}, "kv:read:billing/key"],
  ["putKey", "PUT /v1/kv/billing/key", {}, "kv:write:billing/key"],
  ["putKey", "PUT /v1/kv/billing/key", keyed("stored", "confidential"), "kv:write:billing/key"],
  ["putKey", "PUT /v1/kv/?key=billing/key&ttlMs=1", { headers: { "If-Match": "0" } }, "kv:read:billing/key"],
  ["deleteKey", "DELETE /v1/kv/billing/key", {}, "kv:write:billing/key"],
  ["listKeys", "GET /v1/kv", {}],
  ["listKeys", "GET /v1/kv?prefix=billing/", {}],
  ["watchKeys", "GET /v1/watch", {}, "kv:read:*"],
  ["watchKeys", "GET /v1/watch?prefix=billing/&after=0", {}, "kv:read:billing/*"],
  ["acquireLock", "POST /v1/locks/billing/lock", {}, "locks:write:billing/lock"],
  ["acquireLock", "POST /v1/locks/shipping/lock", { body: { steal: true } }, "admin"],
  ["stealLock", "DELETE /v1/locks/shipping/lock?token=1", {}, "admin"],
  ["listLocks", "GET /v1/locks", {}],
  ["listLocks", "GET /v1/locks?prefix=billing/", {}],
  ["listLocks", "GET /v1/locks?after=0:billing/lock", {}, "locks:read:billing/lock"],
  ["createLease", "POST /v1/leases", {}],
  ["putKey", "PUT /v1/kv/shipping/key?lease=LEASE", {}, "another subject"],
  ["renewLease", "PUT /v1/leases/LEASE", {}, "another subject"],
  ["releaseLease", "DELETE /v1/leases/LEASE", {}, "another subject"],
  ["putSchedule", "PUT /v1/schedules/s", { body: { queue, cron: "0 9 * * *" } }, `viewstampJobs:write:${queue}`],
  ...Object.entries({ ...JOB_COMMANDS, ...JOB_QUERIES }).map(
    ([name, input]): Row => [
      `jobs_${name}`,
      `POST /v1/machines/viewstampJobs/${name}`,
      { body: JSON.stringify(input) },
      `viewstampJobs:${name in JOB_QUERIES ? "read" : "write"}:${queue}`,
    ],
  ),
  ["readStream", `GET /v1/watch/stream?queue=${queue}&id=j`, {}, `viewstampJobs:read:${queue}`],
  ["jobs_queues", "POST /v1/machines/viewstampJobs/queues", { body: {} }],
  ["jobs_schedules", "POST /v1/machines/viewstampJobs/schedules", { body: {} }],
  ["watchJob", `GET /v1/watch/job?queue=${queue}&id=j`, {}, `viewstampJobs:read:${queue}`],
  ["commit", "POST /v1/commit", { body: { writes: [{ key: "billing/key", value: "v" }] } }, "kv:write:billing/key"],
  ["addJob", "POST /v1/jobs/billing/mail", {}, "viewstampJobs:write:billing/mail"],
  ["callMachine", "POST /v1/machines/kv/deletePrefix", { body: '""' }, "kv:write:*"],
  ["callMachine", "POST /v1/machines/kv/getMany", { body: ["shipping/a", "billing/key"] }, "kv:read:billing/key"],
  ["callMachine", "POST /v1/machines/kv/list?version=2", { body: {} }],
  ["callMachine", "POST /v1/machines/locks/list", { body: { name: "", index: 0 } }],
  ["callMachine", "POST /v1/machines/locks/cancel", { body: { name: "billing/lock", xid: 1 } }],
];

/** Each call that can travel in a batch is also sent in one. */
const batchRows = singleRows.flatMap(([, route, { body }, lacks]): Row[] => {
  const path = /^POST \/v1\/(machines\/.*|commit)$/.exec(route)?.[1];
  const calls = [{ path, body: typeof body === "string" ? body : JSON.stringify(body) }];
  return path === undefined ? [] : [["batch", "POST /v1/batch", { body: { calls } }, lacks]];
});
const rows = [...singleRows, ...batchRows];

const test = suite("access to the HTTP API");
let url = "";
let owner: Api;
let lease = "";
// Issued before the clock is paced, because that clock falls behind the date.
const expired = await credential("billing", { ttlMs: 1 });

async function contents(): Promise<unknown> {
  return [await owner.ok("GET /v1/kv"), await owner.owners(), await owner.outcome(`PUT /v1/leases/${lease}`)];
}

onPacedClock(test);

test.before(async () => {
  // The nodes are in the middle of a rotation: the backup's first secret is one that the primary does not have.
  const plan = await Cluster.plan(["a", "b"]);
  const secrets = { a: [secret], b: [generateSecret(), secret] };
  const machines = builtInMachines;
  for (const id of ["a", "b"] as const)
    await new Cluster(plan.addresses, { secret: secrets[id], suspectMs: 5000, machines }).start(id);
  url = plan.addresses["b"]!;
  owner = new Api(url, await credential("billing"));
  await owner.ok("PUT /v1/kv/billing/key", keyed("stored", "confidential"));
  ({ lease } = await owner.ok("POST /v1/locks/billing/lock", { body: { owner: "confidential", ttlMs: 600_000 } }));
});
test.after(cleanUp);

test("the table has every operation, and the owner sees its data", async () => {
  const operations = JSON.stringify(openApi()).match(/(?<="operationId":")\w+/g)!;
  assert.equal(new Set(rows.map(([operation]) => operation)), new Set(operations));
  assert.match(JSON.stringify(await contents()), /"confidential".*"confidential","200"/);
});

for (const [operation, pattern, init, lacks] of rows) {
  const title = operation === "batch" ? `a batch with ${init.body.calls[0].path}` : pattern;
  test(`${title} reads and changes nothing without the right`, async () => {
    const route = pattern.replace("LEASE", lease);
    const before = await contents();
    const forged = await credential("billing", { secret: generateSecret(), rights: ["admin"] });
    for (const presented of [undefined, forged, expired, `node.${Date.now() + 60_000}.${"00".repeat(32)}`])
      assert.is(await new Api(url, presented).outcome(route, init), "401 Unauthorized");
    const { status, text } = await new Api(url, await credential("shipping")).send(route, init);
    assert.is(operation === "batch" ? JSON.parse(text).status : status, lacks === undefined ? 200 : 403, text);
    if (lacks === undefined) assert.not.match(text, /billing|confidential/);
    else assert.match(text, lacks);
    assert.equal(await contents(), before);
  });
}

test("subjects do not share idempotency keys", async () => {
  const api = new Api(url, await credential("shipping"));
  await api.ok("PUT /v1/kv/shipping/key", keyed("stored", "own"));
  assert.is(await api.ok("GET /v1/kv/shipping/key"), "own");
});

test("a watch and a lock wait end when their credential expires", async () => {
  const api = new Api(url, await credential("billing", { ttlMs: 1000 }));
  const waiting = api.outcome("POST /v1/locks/billing/lock", { body: { waitMs: 600_000, owner: "waiter" } });
  const stream = await api.events("/v1/watch?prefix=billing/");
  assert.is((await stream.next())?.event, "snapshot");
  assert.equal([(await stream.next())?.data.code, await stream.next()], ["Unauthorized", undefined]);
  assert.is(await waiting, "401 Unauthorized");
  await owner.untilOwners("confidential");
});

test("a node's own credential expires", async () => {
  const security = await loadSecurity([secret], false);
  const made = nodeCredential((data) => security.sign("node", data), 0);
  assert.equal((await security.verify(made, 599_999)).rights, ["admin"]);
  for (const [text, now] of [
    [made, 600_000],
    [made.replace("600000", "700000"), 0],
  ] as const)
    assert.is(await security.verify(text, now).catch(({ code }) => code), "Unauthorized");
});

test("a WebSocket client that is not an admin cannot use the gateway", async () => {
  const node = await TestNode.start();
  try {
    const client = await node.login("x", ["~system:write:*", "kv:write:*", "locks:write:*"]);
    const body = bodyOf("locks.acquire", acquisition("a", { how: "steal" }));
    assert.is(outcome(await client.query("~system.gateway", { body })), "FORBIDDEN");
    assert.is(outcome(await client.command("~system.gateway", { type: "call", subject: "y", body })), "FORBIDDEN");
  } finally {
    await node.replica.kill();
  }
});

test.run();
