/**
 * Adds an example to an error about the arguments of a call. The examples for keys are here, so that the edge client's
 * bundle has no others.
 * @module
 */
import { hasCode, ViewstampError } from "../protocol/errors.ts";
import { awaitHint } from "../protocol/option-checks.ts";
import { lacksPermission } from "../protocol/permission-errors.ts";

/** By the name of a call, or of another library's option that needs a different call here. */
export type RightCalls = Readonly<Record<string, string>>;

export const KV_CALLS: RightCalls = {
  "kv.put": 'kv.put({ key: "users/1", value: JSON.stringify(await loadUser()), ttlMs: 60_000 })',
  "kv.get": 'const entry = await kv.get("users/1"); JSON.parse(entry.value). For several keys: kv.getMany(keys)',
  "kv.getMany": 'kv.getMany(["users/1", "users/2"])',
  "kv.delete": 'kv.delete("users/1")',
  "kv.list": 'const { entries } = await kv.list({ prefix: "users/", after, limit })',
  "kv.increment": 'kv.increment({ key: "visits", by: 1 })',
  "kv.compareAndSet": "kv.compareAndSet({ key, version: (await kv.get(key))?.version ?? 0, value })",
  "kv.transact": "kv.transact({ checks: [{ key, version: entry?.version ?? 0 }], writes: [{ key, value }] })",
};

export function withRightCall(calls: RightCalls, error: unknown, call: string, given: unknown): unknown {
  if (!(error instanceof ViewstampError) || !hasCode(error, "InvalidInput", "InvalidOptions")) return error;
  const { code, message, cause, data } = error;
  if (lacksPermission(message)) return error;
  // An example adds nothing for a value that is only out of range, or for a field whose right name the message gives.
  const hasWrongType = /object|array|string|number|custom/.test(`${data["type"]}`);
  const isMisshapen = code === "InvalidOptions" || (hasWrongType && !message.endsWith("?"));
  const name = [`${data["option"]}`, call].find((one) => isMisshapen && Object.hasOwn(calls, one));
  let text = message + awaitHint(given);
  if (name !== undefined) text += `${text.endsWith("?") ? "" : "."} For example: ${calls[name]}`;
  return text === message ? error : new ViewstampError(code, text, { cause, data });
}
