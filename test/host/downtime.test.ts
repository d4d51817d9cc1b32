// The real host's uptime reaches the node of `open`.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { open } from "../../src/entry/open.ts";

test("a TTL runs down while the application is closed, and no faster than real time", async () => {
  const data = mkdtempSync(join(tmpdir(), "downtime-"));
  try {
    const first = await open({ data });
    const sentAt = performance.now();
    await first.kv.compareAndSet({ key: "login", version: 0, value: "ada", ttlMs: 600_000 });
    await first.close();
    await sleep(2000);
    await using second = await open({ data });
    const countedMs = 600_000 - (await second.kv.getWithTtl("login")).expiresInMs;
    assert.ok(countedMs > 900 && countedMs <= performance.now() - sentAt, `${countedMs} ms were counted`);
  } finally {
    rmSync(data, { recursive: true, force: true });
  }
});

test.run();
