// Prometheus's own tool checks the metrics, the alert rules and the queries of the dashboard. The test uses `promtool`
// from the PATH. Without one, it unpacks Debian's `prometheus` package into a temporary folder, which needs no root.
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { cleanUp } from "../../transports/recorder.ts";
import { fullMetrics } from "./cluster.ts";

const scratch = mkdtempSync(join(tmpdir(), "viewstamp-promtool-"));
process.on("exit", () => rmSync(scratch, { recursive: true, force: true }));
cpSync(fileURLToPath(new URL("../../../examples/deploy/monitoring", import.meta.url)), scratch, { recursive: true });
const program = spawnSync("promtool", ["--version"]).error === undefined ? "promtool" : unpackPromtool();

function unpackPromtool(): string {
  try {
    execFileSync("apt-get", ["download", "prometheus"], { cwd: scratch, stdio: "pipe" });
    const archive = readdirSync(scratch).find((name) => name.endsWith(".deb"))!;
    execFileSync("dpkg", ["--extract", archive, "debian"], { cwd: scratch });
    return join(scratch, "debian/usr/bin/promtool");
  } catch (cause) {
    throw new Error("promtool is not on the PATH, and apt-get could not download it: install Prometheus", { cause });
  }
}

function promtool(args: string[], input = ""): string {
  const { status, stdout, stderr } = spawnSync(program, args, { cwd: scratch, input, encoding: "utf8" });
  assert.is(status, 0, stdout + stderr);
  return stdout + stderr;
}

test.after.each(cleanUp);

test("the metrics of a node are clean", async () => {
  const text = await fullMetrics();
  assert.match(text, "viewstamp_lock_wait_duration_seconds_bucket");
  assert.is(promtool(["check", "metrics"], text), "");
});

test("the scrape configuration and the alert rules are valid", () => {
  writeFileSync(join(scratch, "credential"), "unused");
  assert.match(promtool(["check", "config", "prometheus.yml"]), /[1-9]\d* rules found/);
});

test("each alert fires on the fault that it is for, and none on a healthy cluster", () => {
  assert.match(promtool(["test", "rules", fileURLToPath(new URL("alerts.test.yml", import.meta.url))]), "SUCCESS");
});

test("every query of the dashboard is valid", () => {
  const { panels } = JSON.parse(readFileSync(join(scratch, "grafana-dashboard.json"), "utf8"));
  const rules = panels
    .flatMap((panel: { targets?: unknown[] }) => panel.targets ?? [])
    .map(({ expr }: { expr: string }, at: number) => ({
      record: `q${at}`,
      expr: expr.replaceAll("$__rate_interval", "1m"),
    }));
  writeFileSync(join(scratch, "queries.yml"), JSON.stringify({ groups: [{ name: "dashboard", rules }] }));
  assert.match(promtool(["check", "rules", "queries.yml"]), `${rules.length} rules found`);
});

test.run();
