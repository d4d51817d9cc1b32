// The real host's uptime reaches the node of `open`.
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { closeAll, newDirectory, opened, openedHere } from "./support.ts";

test.after.each(closeAll);

test("a TTL runs down while the application is closed, and no faster than real time", async () => {
  const data = newDirectory();
  const first = await openedHere({ data });
  const sentAt = performance.now();
  await first.kv.compareAndSet({ key: "login", version: 0, value: "ada", ttlMs: 600_000 });
  await first.close();
  await sleep(2000);
  const second = await opened({ data });
  const countedMs = 600_000 - (await second.kv.getWithTtl("login")).expiresInMs;
  assert.ok(countedMs > 900 && countedMs <= performance.now() - sentAt, `${countedMs} ms were counted`);
});

test.run();
