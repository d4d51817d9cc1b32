/**
 * The schemas of the inputs from version 2 on. A released schema never changes, because old logs replay with it.
 * @module
 */
import * as v from "valibot";
import { withShortcut } from "../machine/input.ts";
import type { KvChangesAfter, KvCompareAndSet, KvDelete, KvIncrement, KvPut, KvScan, KvTransaction } from "./calls.ts";
import { isPlainPut, keySchema as key, MAX_TTL_MS, valueSchema as value, versionSchema as version } from "./values.ts";

/** The maximum number of checks or writes in a transaction, and of keys in `getMany`. */
const MAX_BATCH = 1000;

const ttlMs = v.optional(v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(MAX_TTL_MS)));
const fence = v.optional(
  v.pipe(v.bigint("a fencing token is a bigint, such as lock.token"), v.minValue(1n), v.maxValue(2n ** 63n - 1n)),
);
export const putSchema: v.GenericSchema<KvPut> = withShortcut(
  v.strictObject({ key, value, ttlMs, ephemeral: v.optional(v.boolean()), fence }),
  isPlainPut,
);
const deleteSchema: v.GenericSchema<KvDelete> = v.strictObject({ key, delete: v.literal(true), fence });
const writeSchema = v.lazy((write) => ("delete" in Object(write) ? deleteSchema : putSchema));
const compareFields = { key, version, value: v.optional(value) };
export const compareWithoutTtlSchema: v.GenericSchema<KvCompareAndSet> = v.strictObject(compareFields);
export const compareSchema: v.GenericSchema<KvCompareAndSet> = v.strictObject({ ...compareFields, ttlMs });
type Field<Name extends keyof KvTransaction> = v.OptionalSchema<
  v.GenericSchema<NonNullable<KvTransaction[Name]>>,
  undefined
>;
export const transactionFields: { readonly checks: Field<"checks">; readonly writes: Field<"writes"> } = {
  checks: v.optional(v.pipe(v.array(v.strictObject({ key, version })), v.maxLength(MAX_BATCH))),
  writes: v.optional(
    v.pipe(
      v.array(writeSchema),
      v.maxLength(MAX_BATCH),
      v.check(
        (writes) => new Set(writes.map((write) => write.key)).size === writes.length,
        "a transaction may write each key only once",
      ),
    ),
  ),
};
export const transactionSchema: v.GenericSchema<KvTransaction> = v.strictObject(transactionFields);
export const incrementSchema: v.GenericSchema<KvIncrement> = v.strictObject({
  key,
  by: v.optional(v.pipe(v.number(), v.safeInteger())),
  ttlMs,
});
export const keysSchema: v.GenericSchema<readonly string[]> = v.pipe(v.array(key), v.maxLength(MAX_BATCH));
export const scanSchema: v.GenericSchema<KvScan> = v.strictObject({
  prefix: key,
  after: v.optional(key),
  at: v.optional(version),
});
export const changesSchema: v.GenericSchema<KvChangesAfter> = v.strictObject({
  prefix: key,
  after: version,
  skip: v.optional(version),
  steady: v.optional(v.boolean()),
});
