// One real use each of `open`, the CLI and the HTTP API, on a directory and a port.
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type App, open } from "../../mod.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../harness/patient.ts";
import { freePorts } from "../harness/ports.ts";
import { root, thisRuntime } from "../runtimes.ts";

let data: string;
let port: number;
let app: App;
const start = (thread: boolean) => open({ data, listen: port, thread, ...PATIENT_NODE, ...PATIENT_CLIENT });

test.before(async () => {
  data = mkdtempSync(join(tmpdir(), "viewstamp-first-use-"));
  [port] = await freePorts(1);
  // Each thread loads the sources again, so only the restart has one.
  app = await start(false);
});
test.after(async () => {
  await app?.close({ graceMs: 0 });
  rmSync(data, { recursive: true, force: true });
});

test("a key and a job that were committed under a lock survive a restart", async () => {
  const order = { writes: [{ key: "order/7", value: "paid" }], jobs: [{ queue: "mail", data: "ada" }] };
  const { jobs } = await app.locks.request("order/7", (lock) => app.commit({ holding: [lock], ...order }));
  await app.close();
  app = await start(true);
  app.jobs.work("mail", (job) => `mailed ${job.data}`);
  assert.is(await app.jobs.result("mail", jobs[0].id), "mailed ada");
  assert.is((await app.kv.get("order/7")).value, "paid");
});

test("the CLI reads a key that was written over HTTP", async () => {
  const response = await fetch(`http://127.0.0.1:${port}/v1/kv/color`, { method: "PUT", body: "green" });
  assert.ok(response.ok, await response.text());
  const [binary, ...flags] = thisRuntime().command;
  const args = ["get", "color", `--cluster=ws://127.0.0.1:${port}`, `--timeout-ms=${PATIENT_CLIENT.timeoutMs}`];
  const { stdout } = await promisify(execFile)(binary, [...flags, join(root, "src/cli/main.ts"), ...args]);
  assert.is(stdout.trim(), "green");
});

test.run();
