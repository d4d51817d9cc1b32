import { mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { open } from "../../mod.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../harness/patient.ts";

test("a node that stops right after a large delete leaves at most one segment of its log", async () => {
  const data = mkdtempSync(join(tmpdir(), "viewstamp-shrinking-"));
  const options = { data, ...PATIENT_NODE, ...PATIENT_CLIENT };
  const keys = Array.from({ length: 200 }, (_, n) => `${n}`);
  try {
    {
      await using app = await open(options);
      await Promise.all(keys.map((key) => app.kv.put({ key, value: new Uint8Array(120_000) })));
      await Promise.all(keys.slice(1).map((key) => app.kv.delete(key)));
    }
    const bytes = readdirSync(data).reduce((sum, name) => sum + statSync(join(data, name)).size, 0);
    assert.ok(bytes < 16 * 2 ** 20, `${bytes} bytes are left`);
    await using app = await open(options);
    assert.is((await app.kv.get("0"))?.value.length, 120_000);
    assert.is(await app.kv.get("1"), undefined);
  } finally {
    rmSync(data, { recursive: true });
  }
});

test.run();
