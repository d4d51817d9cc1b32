// `snapshot save --stdout`, `snapshot verify`, and `snapshot schedule` into a directory.
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { basename, join } from "node:path";
import { gzipSync } from "node:zlib";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bucketUrl } from "../../src/cli/backup/s3.ts";
import type { Child } from "../harness/child.ts";
import { within } from "../harness/within.ts";
import { cleanUp, fileWith, folder, freeUrl, piped, saysOnly, serve, start, unheard, viewstamp } from "./support.ts";

let url = "";
let clusterId = "";

const next = (child: Child, name: string, since = 0) =>
  within(
    `the schedule logs "${name}"`,
    child.waitFor(({ event }) => event === name, since),
  );

function scheduleIn(name: string, everyMs: number, ...more: string[]): Child {
  mkdirSync(join(folder, name), { recursive: true });
  const flags = ["--every-ms", `${everyMs}`, "--keep", "2", "--cluster", url, "--json", ...more];
  return start("snapshot", "schedule", join(folder, name), ...flags);
}

async function stop(child: Child): Promise<void> {
  child.signal("SIGTERM");
  assert.is((await within("the schedule exits", child.exited)).code, 0, child.complaints);
}

test.before(async () => {
  [url] = await serve("--memory");
  await viewstamp("put", "k", "v", "--cluster", url);
  clusterId = JSON.parse((await viewstamp("status", "--json", "--cluster", url)).out).nodes[0].status.clusterId;
});

test("a backup on standard output verifies, and no longer does when it is cut short or changed", async () => {
  const { code, out } = piped("", "snapshot", "save", "--stdout", "--cluster", url);
  assert.is(code, 0);
  const verified = await viewstamp("snapshot", "verify", fileWith("whole", out), "--json");
  assert.equal([verified.code, JSON.parse(verified.out).clusterId], [0, clusterId]);
  saysOnly(await viewstamp("snapshot", "verify", fileWith("short", out.subarray(0, -1))), 6, /short is corrupt/);
  out[out.length >> 1] ^= 1;
  saysOnly(await viewstamp("snapshot", "verify", fileWith("changed", out)), 6, /changed is corrupt/);
});

test("save - writes to standard output, and verify and restore read - only as a file", async () => {
  const { code, out } = piped("", "snapshot", "save", "-", "--cluster", url);
  assert.equal([code, readdirSync(".").includes("-")], [0, false]);
  saysOnly(await viewstamp("snapshot", "save", "-", "--json", "--cluster", url), 2, /--json and "-" cannot/);
  const readers = [
    ["verify", "-"],
    ["restore", "-", "--data", "from-dash"],
  ];
  const before = process.cwd();
  process.chdir(folder);
  try {
    for (const args of readers) saysOnly(await viewstamp("snapshot", ...args), 2, /needs a file/);
    fileWith("-", out);
    for (const args of readers) {
      const { code, err } = await viewstamp("snapshot", ...args);
      assert.equal([code, err], [0, 'viewstamp: reading the file named "-", not standard input']);
    }
  } finally {
    process.chdir(before);
  }
});

test("verify and restore name a backup's compression and the remedy", async () => {
  const file = fileWith("packed", gzipSync(piped("", "snapshot", "save", "-", "--cluster", url).out));
  for (const args of [
    ["verify", file],
    ["restore", file, "--data", join(folder, "unpacked")],
  ])
    saysOnly(await viewstamp("snapshot", ...args), 6, /packed is compressed with gzip; decompress .* gzip -dc/);
  assert.not.ok(readdirSync(folder).includes("unpacked"));
  saysOnly(await viewstamp("snapshot", "verify", fileWith("empty", "")), 6, /empty is corrupt/);
});

test("save --stdout fails if its reader has gone", async () => {
  assert.is(await unheard("stdout", "snapshot", "save", "--stdout", "--cluster", url), 1);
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
  const reported = async (): Promise<number> => (await lastSuccess()) || reported();
  const { savedAt } = JSON.parse((await viewstamp("snapshot", "verify", `${file}`, "--json")).out);
  assert.is(await within("the successor reports the backup", reported()), savedAt / 1000);
  await stop(second);
  assert.equal(readdirSync(join(folder, "shared")), [basename(`${file}`)]);
});

test("schedules for buckets of the same name on two servers are both elected", async () => {
  Object.assign(process.env, { AWS_ACCESS_KEY_ID: "tester", AWS_SECRET_ACCESS_KEY: "unused" });
  const servers = [1, 2].map(() => createServer((_, response) => response.writeHead(403).end()).unref());
  const children: Child[] = [];
  for (const server of servers) {
    await once(server.listen(0, "127.0.0.1"), "listening");
    const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const flags = ["--every-ms", "60000", "--keep", "1", "--cluster", url, "--s3-endpoint", endpoint, "--json"];
    children.push(start("snapshot", "schedule", "s3://backups/prod", ...flags));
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
  const scheduleWith = (token: string): Child => {
    const keys = { AWS_ACCESS_KEY_ID: "a", AWS_SECRET_ACCESS_KEY: "b", AWS_SESSION_TOKEN: token };
    Object.assign(process.env, keys);
    const flags = ["--every-ms", "3600000", "--keep", "2", "--cluster", url, "--json", "--s3-endpoint", endpoint];
    const child = start("snapshot", "schedule", "s3://bucket", ...flags);
    for (const name of Object.keys(keys)) delete process.env[name];
    return child;
  };
  try {
    const first = scheduleWith("old");
    await next(first, "elected");
    const second = scheduleWith("new");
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

test("wrong options are refused before anything is written", async () => {
  const every = ["--every-ms", "1000", "--keep", "1", "--cluster", url];
  const endpoint = ["--s3-endpoint", (await freeUrl()).replace("ws:", "http:")];
  for (const [text, ...args] of [
    [/--keep is missing/, "schedule", folder, "--every-ms", "1000"],
    [/--keep must be a whole number of at least 1/, "schedule", folder, "--every-ms", "1000", "--keep", "0"],
    [/there is no directory/, "schedule", join(folder, "absent"), ...every],
    [/--metrics must be HOST:PORT/, "schedule", folder, ...every, "--metrics", "9000"],
    [/AWS_ACCESS_KEY_ID/, "schedule", "s3://bucket/prefix", ...every, ...endpoint],
    [/must have the form s3:/, "schedule", "s3://bucket/../other", ...every, ...endpoint],
    [/only to an s3:/, "schedule", folder, ...every, ...endpoint],
    [/--keep applies only to snapshot schedule/, "save", "file", "--keep", "1"],
    [/either FILE or --stdout/, "save", "file", "--stdout"],
    [/FILE is missing/, "verify"],
  ] as const)
    saysOnly(await viewstamp("snapshot", ...args), 2, text);
});

test("a bucket is addressed by host name at Amazon, and by path elsewhere", () => {
  assert.is(bucketUrl("b1", "eu-west-1", ""), "https://b1.s3.eu-west-1.amazonaws.com");
  assert.is(bucketUrl("b1", "cn-north-1", ""), "https://b1.s3.cn-north-1.amazonaws.com.cn");
  assert.is(bucketUrl("b.1", "eu-west-1", ""), "https://s3.eu-west-1.amazonaws.com/b.1");
  assert.is(bucketUrl("b1", "auto", "http://127.0.0.1:9000/"), "http://127.0.0.1:9000/b1");
});

test.after(cleanUp);
test.run();
