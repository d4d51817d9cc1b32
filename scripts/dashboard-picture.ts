// Makes docs/images/dashboard.png from three nodes that work on a shop's orders. It needs Chromium and pngquant.
//
//   node --import tsx scripts/dashboard-picture.ts
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { open, startReplica } from "../mod.ts";
import { viewstampJobs } from "../src/entry/jobs.ts";
import { kv } from "../src/entry/kv.ts";
import { locks } from "../src/entry/locks.ts";
import { fileStorage } from "../src/storage/file.ts";
import { launchChromium } from "../test/harness/chromium.ts";
import { freePorts } from "../test/harness/ports.ts";

const PICTURE = fileURLToPath(new URL("../docs/images/dashboard.png", import.meta.url));
/** Long enough to fill the charts. */
const LOAD_MS = 60_000;

const browser = await launchChromium();
const folder = mkdtempSync(join(tmpdir(), "viewstamp-picture-"));
const [a, b, c] = (await freePorts(3)).map((port) => `ws://127.0.0.1:${port}`);
const cluster = { a, b, c };
const options = { cluster, machines: [locks, kv, viewstampJobs], suspectMs: 20_000, maxStateBytes: 16 * 2 ** 20 };
const nodes = await Promise.all(
  Object.keys(cluster).map((id) => startReplica({ ...options, id, storage: fileStorage(join(folder, id)) })),
);

try {
  await using app = await open({ cluster, sessionTtlMs: 120_000 });
  await app.locks.acquire("scheduler");

  for (const [queue, id, data, error] of [
    ["mail", "receipt/1017", { to: "ada@example.com", order: 1017 }, "550 mailbox unavailable"],
    ["payments", "charge/1042", { customer: "grace", cents: 4200 }, "the card has expired"],
  ] as const) {
    app.jobs.work(queue, () => Promise.reject(new Error(error)), { onError() {} });
    await app.jobs.add(queue, data, { id, attempts: 1 });
  }
  app.jobs.work("orders", (job) => job.step("pack", () => sleep(50)), { concurrency: 8 });
  const backlog = Array.from({ length: 2000 }, () => ({ data: "x".repeat(1500), delayMs: 3_600_000 }));
  await app.jobs.addMany("orders", backlog);

  const page = await browser.newPage({ viewport: { width: 1200, height: 800 } });
  await page.goto(`${a.replace("ws:", "http:")}/ui`);
  for (const end = Date.now() + LOAD_MS; Date.now() < end; await sleep(100)) await app.jobs.add("orders", "bolts");
  await page.locator(".health", { hasText: "Healthy" }).waitFor();
  await page.screenshot({ path: PICTURE, fullPage: true, caret: "initial" });
  // The picture is part of the package, and a palette makes it a third of the size.
  execFileSync("pngquant", ["--strip", "--nofs", "--force", "--output", PICTURE, PICTURE]);
} finally {
  await Promise.all([browser.close(), ...nodes.map((node) => node.stop())]);
  rmSync(folder, { recursive: true });
}
