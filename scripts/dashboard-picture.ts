// Makes dashboard.png and timeline.png in docs/images, from three nodes that work on a shop's orders.
// It needs Chromium and pngquant.
//
//   node scripts/dashboard-picture.ts
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import type { Page } from "playwright-core";
import { open, startReplica } from "../mod.ts";
import { viewstampJobs } from "../src/entry/jobs.ts";
import { kv } from "../src/entry/kv.ts";
import { locks } from "../src/entry/locks.ts";
import { fileStorage } from "../src/kernel/storage/file.ts";
import { launchChromium } from "../test/harness/chromium.ts";
import { freePorts } from "../test/harness/ports.ts";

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
  await save(page, "dashboard");

  app.jobs.work("invoices", () => sleep(600, { number: "2030-117" }));
  app.jobs.work("parcels", (job) => job.waitFor("scanned"));
  app.jobs.work("checkout", async (job) => {
    const fail = (text: string) => () => sleep(300).then(() => Promise.reject(new Error(text)));
    await job.step("reserve", () => sleep(200, { shelf: "B4" }));
    await job.step("coupon", fail("SPRING has expired")).catch(() => {});
    await job.step("charge", () => sleep(900, { receipt: "r_81", cents: 4200 }));
    await job.waitFor("gift note", { timeoutMs: 500 });
    await job.child("invoice", "invoices", job.data, { id: "invoice/42" });
    await Promise.all([
      job.waitFor("approved", { timeoutMs: 86_400_000 }),
      job.sleep("cool-off", 3_600_000),
      job.child("pack", "parcels", job.data, { id: "parcel/42" }),
      job.step("notify", fail("status 503"), { attempts: 5, backoffMs: 600_000 }),
    ]);
  });
  await app.jobs.add("checkout", { customer: "ada", sku: "bolt" }, { id: "order/42" });
  await app.jobs.send("checkout", "order/42", "aproved", true);
  await page.goto(`${page.url()}#jobs?queue=checkout&id=order/42`);
  await page.getByText("waits for approved and 3 more").waitFor();
  await save(page, "timeline");
} finally {
  await Promise.all([browser.close(), ...nodes.map((node) => node.stop())]);
  rmSync(folder, { recursive: true });
}

async function save(page: Page, name: string): Promise<void> {
  const path = fileURLToPath(new URL(`../docs/images/${name}.png`, import.meta.url));
  await page.screenshot({ path, fullPage: true, caret: "initial" });
  // The picture is part of the package, and a palette makes it a third of the size.
  execFileSync("pngquant", ["--strip", "--nofs", "--force", "--output", path, path]);
}
