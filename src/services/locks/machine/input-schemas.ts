/**
 * The schemas of the inputs of lock commands. Only nodes check these, so they are kept out of a client's bundle.
 * @module
 */
import * as v from "valibot";
import { knownSynchronous } from "../../../kernel/machine/checks/valibot-inspection.ts";
import {
  type Acquisition,
  type CachedGrantId,
  type GrantId,
  type GrantsToEnd,
  type GroupAcquisition,
  MAX_ENDED,
  MAX_GROUP,
  MAX_LOCK_DELAY_MS,
  MAX_OWNER_LENGTH,
  MAX_PERMITS,
  MAX_SURVEYED,
  modeSchema,
  nameSchema,
  type Request,
  type Settlement,
  tokenSchema,
  xidSchema,
} from "./messages.ts";

const ownerSchema = v.pipe(v.string(), v.maxLength(MAX_OWNER_LENGTH));
const ageSchema = v.pipe(v.number(), v.finite(), v.minValue(0));
const requestEntries = { name: nameSchema, xid: xidSchema };
const grantEntries = { ...requestEntries, token: tokenSchema };

export const requestSchema: v.GenericSchema<Request> = v.strictObject(requestEntries);
export const grantIdSchema: v.GenericSchema<GrantId> = v.strictObject(grantEntries);

const optionEntries = {
  xid: xidSchema,
  mode: modeSchema,
  owner: ownerSchema,
  keep: v.boolean(),
  ageMs: ageSchema,
  delayMs: v.optional(v.pipe(v.number(), v.minValue(0), v.maxValue(MAX_LOCK_DELAY_MS))),
};
const permitsSchema = v.pipe(v.number(), v.safeInteger(), v.minValue(0), v.maxValue(MAX_PERMITS));

export const acquisitionSchema: v.GenericSchema<Acquisition> = knownSynchronous(
  v.pipe(
    v.strictObject({
      name: nameSchema,
      ...optionEntries,
      how: v.picklist(["wait", "ifAvailable", "steal"]),
      permits: v.optional(permitsSchema),
    }),
    v.check(({ how, mode }) => how !== "steal" || mode === "exclusive", "only an exclusive request can steal"),
    v.check(
      ({ permits = 0, mode, keep }) => permits === 0 || (mode === "shared" && !keep),
      "a permit is shared and not kept",
    ),
  ),
);

export const groupAcquisitionSchema: v.GenericSchema<GroupAcquisition> = v.pipe(
  v.strictObject({
    names: v.pipe(v.array(nameSchema), v.minLength(1), v.maxLength(MAX_GROUP)),
    ...optionEntries,
    how: v.picklist(["wait", "ifAvailable"]),
  }),
  v.check(({ names }) => new Set(names).size === names.length, "each lock is asked for once"),
  v.check(({ xid, names }) => Number.isSafeInteger(xid + names.length), "each request has a number"),
);

export const settlementSchema: v.GenericSchema<Settlement> = v.strictObject({
  ...grantEntries,
  uses: v.pipe(
    v.array(v.strictObject({ xid: xidSchema, token: tokenSchema, mode: modeSchema, ageMs: ageSchema })),
    v.minLength(1),
    v.check((uses) => uses.length === 1 || uses.every(({ mode }) => mode === "shared"), "an exclusive use is alone"),
    v.check((uses) => new Set(uses.map(({ xid }) => xid)).size === uses.length, "each use has an xid of its own"),
  ),
});

export const grantsToEndSchema: v.GenericSchema<GrantsToEnd> = v.strictObject({
  name: nameSchema,
  tokens: v.pipe(v.array(tokenSchema), v.maxLength(MAX_ENDED)),
  isLast: v.boolean(),
});

export const grantsOrDelayToEndSchema: v.GenericSchema<GrantsToEnd> = v.strictObject({
  name: nameSchema,
  tokens: v.pipe(v.array(tokenSchema), v.maxLength(MAX_ENDED)),
  isLast: v.boolean(),
  endsDelay: v.exactOptional(v.literal(true)),
});

export const surveySchema: v.GenericSchema<readonly CachedGrantId[]> = v.pipe(
  v.array(v.strictObject({ ...requestEntries, session: v.string() })),
  v.maxLength(MAX_SURVEYED),
);
