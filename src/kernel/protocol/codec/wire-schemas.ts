/**
 * Provides the basic valibot schemas for messages and records that are encoded as generic values, and so have no binary
 * layout of their own. They are the only check of such input: later code trusts whatever they accept.
 * @module
 */
import * as v from "valibot";
import type { ClusterId, Incarnation, Invitation, Member, NodeId, Viewstamp } from "../view.ts";
import { badMessage } from "./bytes.ts";

export const MAX_ID_LENGTH = 64;
const MAX_URL_LENGTH = 2048;
/** The sender truncates human-readable text to this length. */
export const MAX_TEXT_LENGTH = 2048;
const MAX_NAME_LENGTH = 256;

export type Schema<T> = v.GenericSchema<unknown, T>;

/** @throws {ViewstampError} `BadMessage` with the first issue and its path */
export function parse<T>(schema: Schema<T>, value: unknown, what: string): T {
  const result = v.safeParse(schema, value, { abortEarly: true });
  if (result.success) return result.output;
  const issue = result.issues[0];
  const path = v.getDotPath(issue);
  throw badMessage(`${what}${path === null ? "" : `, ${path}`}: ${issue.message.slice(0, MAX_TEXT_LENGTH)}`);
}

export const count: Schema<number> = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
export const positive: Schema<number> = v.pipe(v.number(), v.safeInteger(), v.minValue(1));
export const quantity: Schema<number> = v.pipe(v.number(), v.finite(), v.minValue(0));
export const flag: Schema<boolean> = v.boolean();
export const id: Schema<NodeId> = v.pipe(v.string(), v.minLength(1), v.maxLength(MAX_ID_LENGTH));
export const incarnation: Schema<Incarnation> = id;
export const clusterId: Schema<ClusterId> = id;
/** An id, or empty where none is known. */
export const idOrEmpty: Schema<string> = v.pipe(v.string(), v.maxLength(MAX_ID_LENGTH));
export const url: Schema<string> = v.pipe(v.string(), v.maxLength(MAX_URL_LENGTH));
export const text: Schema<string> = v.pipe(v.string(), v.maxLength(MAX_TEXT_LENGTH));
export const name: Schema<string> = v.pipe(v.string(), v.minLength(1), v.maxLength(MAX_NAME_LENGTH));
export const bytes: Schema<Uint8Array> = v.instance(Uint8Array);

export const viewstamp: Schema<Viewstamp> = v.strictObject({ vid: count, seqno: count });
export const member: Schema<Member> = v.strictObject({ id, incarnation, url });
export const invitation: Schema<Invitation> = v.strictObject({ id, url });
