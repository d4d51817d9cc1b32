import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bucketUrl } from "../../src/cli/backup/s3.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import {
  cleanUp,
  fileWith,
  folder,
  freeUrl,
  oneNode,
  PATIENTLY,
  piped,
  saysOnly,
  unheard,
  viewstamp,
} from "./support.ts";

let url = "";
let clusterId = "";

onPacedClock(test);

test.before(async () => {
  [url] = await oneNode();
  await viewstamp("put", "k", "v", "--cluster", url);
  clusterId = JSON.parse((await viewstamp("status", "--json", "--cluster", url)).out).nodes[0].status.clusterId;
});

test("a backup on standard output verifies, and no longer does when it is cut short or changed", async () => {
  const { code, out } = await piped("", "snapshot", "save", "--stdout", "--cluster", url, ...PATIENTLY);
  assert.is(code, 0);
  const verified = await viewstamp("snapshot", "verify", fileWith("whole", out), "--json");
  assert.equal([verified.code, JSON.parse(verified.out).clusterId], [0, clusterId]);
  saysOnly(await viewstamp("snapshot", "verify", fileWith("short", out.subarray(0, -1))), 6, /short is corrupt/);
  out[out.length >> 1] ^= 1;
  saysOnly(await viewstamp("snapshot", "verify", fileWith("changed", out)), 6, /changed is corrupt/);
});

test("save - writes to standard output, and verify and restore read - only as a file", async () => {
  const { code, out } = await piped("", "snapshot", "save", "-", "--cluster", url, ...PATIENTLY);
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
  await viewstamp("snapshot", "save", join(folder, "plain"), "--cluster", url);
  const file = fileWith("packed", gzipSync(readFileSync(join(folder, "plain"))));
  for (const args of [
    ["verify", file],
    ["restore", file, "--data", join(folder, "unpacked")],
  ])
    saysOnly(await viewstamp("snapshot", ...args), 6, /packed is compressed with gzip; decompress .* gzip -dc/);
  assert.not.ok(readdirSync(folder).includes("unpacked"));
  saysOnly(await viewstamp("snapshot", "verify", fileWith("empty", "")), 6, /empty is corrupt/);
});

test("save --stdout fails if its reader has gone", async () => {
  assert.is(await unheard("stdout", "snapshot", "save", "--stdout", "--cluster", url, ...PATIENTLY), 1);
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
