// `snapshot schedule` as real processes.
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { basename, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Child } from "../harness/child.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { cleanUp, folder, oneNode, PATIENTLY, start, viewstamp } from "./support.ts";

let url = "";
let clusterId = "";

const next = (child: Child, name: string, since = 0) =>
  within(
    `the schedule logs "${name}"`,
    child.waitFor(({ event }) => event === name, since),
  );

function scheduleIn(name: string, everyMs: number, ...more: string[]): Child {
  mkdirSync(join(folder, name), { recursive: true });
  const flags = ["--every-ms", `${everyMs}`, "--keep", "2", "--cluster", url, ...PATIENTLY, "--json", ...more];
  return start("snapshot", "schedule", join(folder, name), ...flags);
}

function scheduleAt(endpoint: string, token: string): Child {
  const keys = { AWS_ACCESS_KEY_ID: "a", AWS_SECRET_ACCESS_KEY: "b", AWS_SESSION_TOKEN: token };
  Object.assign(process.env, keys);
  const flags = ["--every-ms", "3600000", "--keep", "2", "--cluster", url, ...PATIENTLY, "--json"];
  const child = start("snapshot", "schedule", "s3://bucket", "--s3-endpoint", endpoint, ...flags);
  for (const name of Object.keys(keys)) delete process.env[name];
  return child;
}

async function stop(child: Child): Promise<void> {
  child.signal("SIGTERM");
  assert.is((await within("the schedule exits", child.exited)).code, 0, child.complaints);
}

onPacedClock(test);

test.before(async () => {
  [url] = await oneNode();
  await viewstamp("put", "k", "v", "--cluster", url);
  clusterId = JSON.parse((await viewstamp("status", "--json", "--cluster", url)).out).nodes[0].status.clusterId;
});

test("a schedule prunes only its own backups of this cluster, and ignores a date in the future", async () => {
  const foreign = [
    "notes.txt",
    "viewstamp-c0000000000000000-20200101T000000.000Z-1.backup",
    `viewstamp-${clusterId}-20200101T000000.000Z-1.backup.kept`,
  ];
  mkdirSync(join(folder, "pruned"));
  for (const name of [...foreign, `viewstamp-${clusterId}-29990101T000000.000Z-1.backup`])
    writeFileSync(join(folder, "pruned", name), "");
  const child = scheduleIn("pruned", 100);
  await next(child, "pruned");
  await next(child, "pruned", child.facts.length);
  await stop(child);
  const files = (name: string) => child.facts.filter(({ event }) => event === name).map(({ file }) => `${file}`);
  const kept = files("saved").filter((file) => !files("pruned").includes(file));
  assert.equal(readdirSync(join(folder, "pruned")).sort(), [...foreign, ...kept.map((file) => basename(file))].sort());
  assert.ok(kept.length === 2 || kept.length === 3, "the signal may come between a save and its pruning");
  for (const file of kept) assert.is((await viewstamp("snapshot", "verify", file)).code, 0);
});

test("of two schedules one is elected, and its successor continues from the stored backup", async () => {
  const first = scheduleIn("shared", 3_600_000);
  const { file } = await next(first, "saved");
  const second = scheduleIn("shared", 3_600_000, "--metrics", "127.0.0.1:0");
  const metricsUrl = `${(await next(second, "listening")).url}`;
  await next(second, "standby");
  const lastSuccess = async () =>
    Number(/^viewstamp_snapshot_schedule_last_success\S+ (.*)/m.exec(await (await fetch(metricsUrl)).text())![1]);
  assert.is(await lastSuccess(), 0);
  await stop(first);
  await next(second, "elected");

  const { savedAt } = JSON.parse((await viewstamp("snapshot", "verify", `${file}`, "--json")).out);
  assert.is(await until("the successor reports the backup", lastSuccess), savedAt / 1000);
  await stop(second);
  assert.equal(readdirSync(join(folder, "shared")), [basename(`${file}`)]);
});

test("schedules for buckets of the same name on two servers are both elected", async () => {
  const servers = [1, 2].map(() => createServer((_, response) => response.writeHead(403).end()).unref());
  const children: Child[] = [];
  for (const server of servers) {
    await once(server.listen(0, "127.0.0.1"), "listening");
    const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    children.push(scheduleAt(endpoint, "token"));
  }
  for (const child of children) await next(child, "elected");
  for (const child of children) await stop(child);
  for (const server of servers) server.close();
});

test("a schedule carries on after SIGHUP, and after a failure that it reports", async () => {
  const child = scheduleIn("flaky", 100);
  await next(child, "saved");
  child.signal("SIGHUP");
  await next(child, "warning");
  renameSync(join(folder, "flaky"), join(folder, "moved"));
  assert.match(`${(await next(child, "failed")).text}`, "flaky");
  mkdirSync(join(folder, "flaky"), { recursive: true });
  await next(child, "saved", child.facts.length);
  await stop(child);
});

test("a backup that cannot be deleted is reported, and older ones are pruned", async () => {
  const nameOf = (day: number) => join(folder, "held", `viewstamp-${clusterId}-2001010${day}T000000.000Z-1.backup`);
  mkdirSync(nameOf(2), { recursive: true });
  for (const day of [1, 3]) writeFileSync(nameOf(day), "");
  const child = scheduleIn("held", 3_600_000);
  assert.match(`${(await next(child, "failed")).text}`, /1 of the old backups could not be deleted.*20010102/);
  assert.equal([1, 2, 3].map(nameOf).map(existsSync), [false, true, true]);
  await stop(child);
});

test("a leader whose token has expired hands the lead on", async () => {
  let expire = (): void => {};
  const expired = new Promise<void>((resolve) => (expire = resolve));
  const recent = `viewstamp-${clusterId}-${new Date().toISOString().replace(/[-:]/g, "")}-1.backup`;
  const bucket = createServer(async ({ headers }, response) => {
    if (headers["x-amz-security-token"] !== "old")
      return response.end(`<ListBucketResult><Key>${recent}</Key></ListBucketResult>`);
    await expired;
    return response.writeHead(400).end("<Error><Code>ExpiredToken</Code></Error>");
  });
  await once(bucket.listen(0, "127.0.0.1"), "listening");
  const endpoint = `http://127.0.0.1:${(bucket.address() as AddressInfo).port}`;
  try {
    const first = scheduleAt(endpoint, "old");
    await next(first, "elected");
    const second = scheduleAt(endpoint, "new");
    await next(second, "standby");
    expire();
    assert.match(`${(await next(first, "failed")).text}`, "ExpiredToken");
    await next(second, "elected");
    await Promise.all([first, second].map(stop));
  } finally {
    bucket.closeAllConnections();
    bucket.close();
  }
});

test.after(cleanUp);

test.run();
