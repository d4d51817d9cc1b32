/**
 * The schemas of the inputs from version 2 on. A released schema never changes, because old logs replay with it.
 * @module
 */
import * as v from "valibot";
import { withShortcut } from "../../kernel/machine/checks/input.ts";
import type {
  KvChangesAfter,
  KvCompareAndSet,
  KvDelete,
  KvIncrement,
  KvPut,
  KvScan,
  KvTransaction,
  KvWrite,
} from "./calls.ts";
import { isPlainPut, keySchema as key, MAX_TTL_MS, valueSchema as value, versionSchema as version } from "./values.ts";

/** The maximum number of checks or writes in a transaction, and of keys in `getMany`. */
const MAX_BATCH = 1000;

const duration = v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(MAX_TTL_MS));
const ttlMs = v.optional(duration);
const fence = v.optional(
  v.pipe(v.bigint("a fencing token is a bigint, such as lock.token"), v.minValue(1n), v.maxValue(2n ** 63n - 1n)),
);
const putFields = { key, value, ttlMs, ephemeral: v.optional(v.boolean()), fence };
export const putSchema: v.GenericSchema<KvPut> = withShortcut(v.strictObject(putFields), isPlainPut);
const deleteSchema: v.GenericSchema<KvDelete> = v.strictObject({ key, delete: v.literal(true), fence });
const compareFields = { key, version, value: v.optional(value) };
export const compareWithoutTtlSchema: v.GenericSchema<KvCompareAndSet> = v.strictObject(compareFields);
export const compareSchema: v.GenericSchema<KvCompareAndSet> = v.strictObject({ ...compareFields, ttlMs });
type Field<Name extends keyof KvTransaction> = v.OptionalSchema<
  v.GenericSchema<NonNullable<KvTransaction[Name]>>,
  undefined
>;
type TransactionFields = {
  readonly checks: Field<"checks">;
  readonly writes: Field<"writes">;
};
export const transactionFields: TransactionFields = fieldsWith(putSchema);
export const transactionSchema: v.GenericSchema<KvTransaction> = v.strictObject(transactionFields);
const incrementFields = { key, by: v.optional(v.pipe(v.number(), v.safeInteger())), ttlMs };
export const incrementSchema: v.GenericSchema<KvIncrement> = v.strictObject(incrementFields);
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

// The schemas of the feature `statedLifetimes`, which clients use too.
const lifetime = { ttlMs: v.nullish(duration), keep: v.optional(v.boolean()), neverEarly: v.optional(v.boolean()) };
export const statedCompareSchema: v.GenericSchema<KvCompareAndSet> = v.pipe(
  consistent<KvCompareAndSet>(v.strictObject({ ...compareFields, ...lifetime })),
  v.check(
    (wanted) => wanted.value !== undefined || !("value" in wanted),
    "the value is undefined; to delete the key, leave the field out",
  ),
  v.check(
    (wanted) => wanted.value !== undefined || (wanted.ttlMs === undefined && wanted.keep !== true),
    "ttlMs and keep need a value, because a call without one deletes the key",
  ),
);
export const statedTransactionFields: TransactionFields = fieldsWith(
  consistent<KvWrite>(v.strictObject({ key, value, ephemeral: v.optional(v.boolean()), fence, ...lifetime })),
);
export const statedTransactionSchema: v.GenericSchema<KvTransaction> = v.strictObject(statedTransactionFields);
export const prefixSchema: v.GenericSchema<string> = v.pipe(
  key,
  v.minLength(1, "the prefix is empty, which would delete every key"),
);

// The schemas of the feature `neverEarlyEverywhere`, which clients use too.
export const neverEarlyPutSchema: v.GenericSchema<KvPut> = withShortcut(
  consistent<KvPut>(v.strictObject({ ...putFields, neverEarly: lifetime.neverEarly })),
  isPlainPut,
);
export const neverEarlyIncrementSchema: v.GenericSchema<KvIncrement> = consistent<KvIncrement>(
  v.strictObject({ ...incrementFields, neverEarly: lifetime.neverEarly }),
);

function consistent<Write extends Pick<KvWrite, keyof typeof lifetime>>(
  schema: v.GenericSchema<Write>,
): v.GenericSchema<Write> {
  return v.pipe(
    schema,
    v.check((write) => write.keep !== true || write.ttlMs !== null, "give either keep: true or ttlMs: null"),
    v.check((write) => write.neverEarly !== true || typeof write.ttlMs === "number", "neverEarly needs a ttlMs"),
  );
}

function fieldsWith(writeSchema: v.GenericSchema<KvWrite>): TransactionFields {
  return {
    checks: v.optional(v.pipe(v.array(v.strictObject({ key, version })), v.maxLength(MAX_BATCH))),
    writes: v.optional(
      v.pipe(
        v.array(v.lazy((write) => ("delete" in Object(write) ? deleteSchema : writeSchema))),
        v.maxLength(MAX_BATCH),
        v.check(
          (writes) => new Set(writes.map((write) => write.key)).size === writes.length,
          "a transaction may write each key only once",
        ),
      ),
    ),
  };
}
