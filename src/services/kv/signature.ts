/**
 * `kv` as its clients see it.
 * @module
 */
import type { VersionedInput } from "../../kernel/machine/definitions/definition.ts";
import { callsWith, type Signature } from "../../kernel/machine/definitions/signature.ts";
import type { KvPut, KvTransaction } from "./calls.ts";
import { keysOf } from "./client/keys-of.ts";
import { methodsOf } from "./client/methods.ts";
import { checkFence, sentWrite, sentWrites, withoutIdleNeverEarly } from "./client/sent.ts";
import { wholeCalls } from "./client/whole.ts";
import { listSchema } from "./pages.ts";
import { errorOf } from "./refusals.ts";
import {
  changesSchema,
  keysSchema,
  neverEarlyIncrementSchema,
  neverEarlyPutSchema,
  prefixSchema,
  scanSchema,
  statedCompareSchema,
  statedTransactionSchema,
} from "./schemas.ts";
import { isPlainPut, keySchema } from "./values.ts";

const CALLS_OF_VERSION_1: ReadonlySet<string> = new Set(["put", "delete", "compareAndSet", "get", "list"]);

export const KV_SIGNATURE: Signature = {
  name: "kv",
  version: 2,
  commands: callsWith({
    put: neverEarlyPutSchema,
    delete: keySchema,
    compareAndSet: statedCompareSchema,
    transact: statedTransactionSchema,
    increment: neverEarlyIncrementSchema,
    deletePrefix: prefixSchema,
    forgetFences: keySchema,
  }),
  queries: callsWith({
    get: keySchema,
    getWithTtl: keySchema,
    getMany: keysSchema,
    list: listSchema,
    scan: scanSchema,
    changes: changesSchema,
  }),
  client: { lowestVersion, errorOf, methods: methodsOf },
  wrapCalls: wholeCalls,
  orderOf: keysOf,
};

/** Version 1 refuses unknown fields even if they are `undefined`, so a plain call is sent without them. */
export function lowestVersion(name: string, input: unknown): VersionedInput {
  if (name === "compareAndSet") {
    const sent = sentWrite(input);
    return { version: "ttlMs" in Object(sent) || "keep" in Object(sent) ? 2 : 1, input: sent };
  }
  if (name === "transact" && "writes" in Object(input))
    return { version: 2, input: { ...(input as object), writes: sentWrites((input as KvTransaction).writes) } };
  if (name === "increment") return { version: 2, input: withoutIdleNeverEarly(input) };
  if (name !== "put") return { version: CALLS_OF_VERSION_1.has(name) ? 1 : 2, input };
  if (isPlainPut(input)) return { version: 1, input };
  checkFence(Object(input));
  const sent = withoutIdleNeverEarly(input);
  const { ttlMs, ephemeral = false, fence, ...plain } = Object(sent) as KvPut;
  const isInVersion1 = ttlMs === undefined && ephemeral === false && fence === undefined;
  return isInVersion1 ? { version: 1, input: plain } : { version: 2, input: sent };
}
