/**
 * The right calls that errors about the arguments of `kv` show, also in the edge client.
 * @module
 */
import type { Examples } from "../../kernel/client/argument-checks.ts";

export const KV_EXAMPLES: Examples = {
  "kv.put": 'kv.put({ key: "users/1", value: JSON.stringify(await loadUser()), ttlMs: 60_000 })',
  "kv.get": 'const entry = await kv.get("users/1"); JSON.parse(entry.value). For several keys: kv.getMany(keys)',
  "kv.getMany": 'kv.getMany(["users/1", "users/2"])',
  "kv.delete": 'kv.delete("users/1")',
  "kv.list": 'const { entries } = await kv.list({ prefix: "users/", after, limit })',
  "kv.increment": 'kv.increment({ key: "visits", by: 1 })',
  "kv.compareAndSet": "kv.compareAndSet({ key, version: (await kv.get(key))?.version ?? 0, value })",
  "kv.transact": "kv.transact({ checks: [{ key, version: entry?.version ?? 0 }], writes: [{ key, value }] })",
};
