/**
 * What the client's core must know about the calls of `kv`.
 * @module
 */
import type { Examples } from "../../client/argument-checks.ts";
import type { ClientService } from "../../client/service.ts";

const COMMANDS = ["put", "delete", "compareAndSet", "transact", "increment", "deletePrefix", "forgetFences"];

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

export const KV_SERVICE: ClientService = {
  name: "kv",
  sessionUse(command, input, isUsersMachine) {
    if (isUsersMachine || !COMMANDS.includes(command)) return undefined;
    return writesEphemeralKey(input) ? "bound" : "none";
  },
  rewordings: [
    [
      /^(input of kv\.(?:put|increment) at neverEarly): the schema's "strict_object" refuses it$/,
      "$1: this field needs the built-in kv at feature level 7; run `viewstamp status` to see what the upgrade waits for",
    ],
  ],
  examples: KV_EXAMPLES,
};

/** Takes a write, or an input with `writes`. */
export function writesEphemeralKey(input: unknown): boolean {
  const { writes } = Object(input);
  return isEphemeral(input) || (Array.isArray(writes) && writes.some(isEphemeral));
}

function isEphemeral(write: unknown): boolean {
  return (write as { readonly ephemeral?: unknown } | null | undefined)?.ephemeral === true;
}
