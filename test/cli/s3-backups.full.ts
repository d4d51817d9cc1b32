// Scheduled backups against SeaweedFS, a real S3-compatible server that checks signatures. The test uses `weed` from
// the PATH, and otherwise installs it from conda-forge.
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync } from "node:fs";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { basename, join } from "node:path";
import { AwsClient } from "aws4fetch";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../src/entry/client.ts";
import { kv } from "../../src/services/kv/machine.ts";
import type { Child } from "../harness/child.ts";
import { freePorts } from "../harness/ports.ts";
import { within } from "../harness/within.ts";
import { root } from "../runtimes.ts";
import { cleanUp, fileWith, folder, freeUrl, saysOnly, serve, start, viewstamp, viewstampWith } from "./support.ts";

const LIMIT_MS = 120_000;
const keys = { AWS_ACCESS_KEY_ID: "tester", AWS_SECRET_ACCESS_KEY: randomBytes(20).toString("hex") };
const s3 = new AwsClient({
  accessKeyId: keys.AWS_ACCESS_KEY_ID,
  secretAccessKey: keys.AWS_SECRET_ACCESS_KEY,
  service: "s3",
  region: "us-east-1",
  retries: 0,
});
const staging = join(folder, "staging");
let server: ChildProcess;
let endpoint = "";

function weedProgram(): string {
  if (spawnSync("weed", ["version"]).error === undefined) return "weed";
  const prefix = join(root, "node_modules/.cache/viewstamp/seaweedfs");
  if (!existsSync(join(prefix, "bin/weed"))) {
    const installer = ["micromamba", "mamba", "conda"].find((name) => spawnSync(name, ["--version"]).status === 0);
    if (installer === undefined) throw new Error("this test needs weed (SeaweedFS) on the PATH, or micromamba");
    execFileSync(installer, ["create", "-y", "-p", prefix, "-c", "conda-forge", "--override-channels", "seaweedfs"]);
  }
  return join(prefix, "bin/weed");
}

test.before(async () => {
  const ports = await freePorts(8);
  const portFlags = ["s3", "master", "volume", "filer"].flatMap((part, at) => [
    `-${part}.port=${ports[2 * at]}`,
    `-${part}.port.grpc=${ports[2 * at + 1]}`,
  ]);
  const credentials = [{ accessKey: keys.AWS_ACCESS_KEY_ID, secretKey: keys.AWS_SECRET_ACCESS_KEY }];
  const config = fileWith("s3.json", JSON.stringify({ identities: [{ name: "t", credentials, actions: ["Admin"] }] }));
  for (const name of ["weed", "staging"]) mkdirSync(join(folder, name));
  const flags = [
    ...["-s3", `-s3.config=${config}`, `-dir=${join(folder, "weed")}`, "-ip=127.0.0.1", "-ip.bind=127.0.0.1"],
    ...["-master.telemetry=false", "-master.volumeSizeLimitMB=100", "-volume.max=20", "-s3.port.iceberg=0"],
    ...[`-filer.localSocket=${join(folder, "filer.sock")}`, `-s3.localSocket=${join(folder, "s3.sock")}`],
  ];
  server = spawn(weedProgram(), ["server", ...flags, ...portFlags], { cwd: folder, stdio: "ignore" });
  process.on("exit", () => server.kill("SIGKILL"));
  endpoint = `http://127.0.0.1:${ports[0]}`;
  Object.assign(process.env, keys, { AWS_SESSION_TOKEN: "", AWS_REGION: "us-east-1", TMPDIR: staging });
  const put = (path: string, body = "") =>
    s3.fetch(`${endpoint}/${path}`, { method: "PUT", body }).then(
      ({ ok }) => ok,
      () => false,
    );
  for (const path of ["backups", "backups/ready"])
    for (const end = Date.now() + LIMIT_MS; !(await put(path, path === "backups" ? "" : "x"));) {
      assert.ok(Date.now() < end, "the S3 server starts");
      await new Promise((resume) => setTimeout(resume, 250));
    }
});

test.after(async () => {
  server.kill("SIGKILL");
  await once(server, "exit");
  await cleanUp();
});

const next = (child: Child, name: string, since = 0) =>
  within(
    `the schedule logs "${name}"`,
    child.waitFor(({ event }) => event === name, since),
  ).catch((error) => {
    throw new Error(`${error.message}\n${JSON.stringify(child.facts)}\n${child.complaints}`);
  });

function schedule(url: string, prefix: string, everyMs: number, through = endpoint): Child {
  const flags = ["--every-ms", `${everyMs}`, "--keep", "1", "--cluster", url, "--s3-endpoint", through, "--json"];
  return start("snapshot", "schedule", `s3://backups/${prefix}`, ...flags);
}

async function stop(child: Child): Promise<void> {
  child.signal("SIGTERM");
  assert.is((await child.exited).code, 0);
}

async function objectsUnder(prefix: string): Promise<string[]> {
  const xml = await (await s3.fetch(`${endpoint}/backups?list-type=2&prefix=${encodeURIComponent(prefix)}/`)).text();
  return [...xml.matchAll(/<Key>([^<]*)</g)].map(([, key]) => basename(key!));
}

test("a backup of several parts restores whole, into one node with two empty ones beside it", async () => {
  const [url] = await serve("--memory");
  const values = new Map(Array.from({ length: 200 }, (_, at) => [`k/${at}`, randomBytes(100_000)]));
  {
    await using client = await connect({ cluster: url, machine: kv });
    for (const [key, value] of values) await client.put({ key, value: new Uint8Array(value) });
  }
  const child = schedule(url, "prod & test/é+1", 3_600_000);
  const { file, bytes } = await next(child, "saved");
  await stop(child);
  assert.ok(Number(bytes) > 2 * 8 * 1024 * 1024);

  const cluster = `a=${await freeUrl()},b=${await freeUrl()},c=${await freeUrl()}`;
  const flags = ["--s3-endpoint", endpoint, "--cluster", cluster, "--data", `a=${join(folder, "a")}`];
  const restored = await viewstampWith(keys, "snapshot", "restore", `${file}`, ...flags);
  assert.is(restored.code, 0, restored.err);
  for (const id of ["a", "b", "c"])
    start("serve", "--id", id, "--cluster", cluster, "--data", join(folder, id), "--with-parent");
  assert.is((await viewstamp("status", "--wait", "--verify", "--cluster", cluster)).code, 0);
  await using client = await connect({ cluster, machine: kv });
  for (const [key, value] of values) assert.ok(value.equals((await client.get(key))!.value as Uint8Array), key);
  assert.equal(
    readdirSync(staging).filter((name) => name.includes("viewstamp")),
    [],
  );
});

test("pruning leaves the newest backup and other objects", async () => {
  const [url] = await serve("--memory");
  await s3.fetch(`${endpoint}/backups/pruned/notes.txt`, { method: "PUT", body: "mine" });
  const child = schedule(url, "pruned", 3000);
  await next(child, "pruned");
  await stop(child);
  const newest = child.facts.findLast(({ event }) => event === "saved")!.file;
  assert.equal(await objectsUnder("pruned"), ["notes.txt", basename(`${newest}`)]);
});

test("a wrong key and a missing object are explained", async () => {
  const verify = ["snapshot", "verify", "s3://backups/absent", "--s3-endpoint", endpoint];
  saysOnly(
    await viewstampWith({ ...keys, AWS_SECRET_ACCESS_KEY: "wrong" }, ...verify),
    1,
    /403: SignatureDoesNotMatch/,
  );
  saysOnly(await viewstampWith(keys, ...verify), 1, /404: NoSuchKey/);
});

test("an outage and a corrupt read-back are reported, prune nothing, and are retried", async () => {
  let fault: "outage" | "corruption" | undefined;
  const proxy = createServer((incoming, outgoing) => {
    if (fault === "outage") return void incoming.destroy();
    const { method, headers } = incoming;
    const forwarded = request(endpoint + incoming.url, { method, headers }, (answer) => {
      outgoing.writeHead(answer.statusCode!, answer.headers);
      if (fault === "corruption" && headers.range) answer.once("data", (chunk: Buffer) => (chunk[0] ^= 1));
      answer.pipe(outgoing);
    });
    incoming.pipe(forwarded.on("error", () => outgoing.destroy()));
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const [url] = await serve("--memory");
  const child = schedule(url, "faulty", 3000, `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  const { file } = await next(child, "saved");
  fault = "corruption";
  assert.match(`${(await next(child, "failed")).text}`, "differs from the uploaded file");
  fault = "outage";
  assert.match(`${(await next(child, "failed", child.facts.length)).text}`, "did not reach");
  assert.equal(await objectsUnder("faulty"), [basename(`${file}`)]);
  fault = undefined;
  await next(child, "saved", child.facts.length);
  await stop(child);
  proxy.close();
});

test.run();
