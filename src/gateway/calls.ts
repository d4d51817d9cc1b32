/**
 * The calls with which a node acts for its HTTP callers. They are calls of the system machine, so they and their replies are
 * part of the format (docs/internals/http-gateway.md).
 * @module
 */
import * as v from "valibot";
import { type Acquisition, LOCK_MACHINE } from "../locks/machine/messages.ts";
import type { NamePattern } from "../protocol/access.ts";
import type { Call } from "../protocol/calls.ts";

/** An `Idempotency-Key`. */
export interface RetryKey {
  readonly name: string;
  /** A hash of the request. */
  readonly fingerprint: string;
  /** How long the answer is stored. */
  readonly ttlMs: number;
}

/** The HTTP caller, as the node has authenticated it. */
export interface Origin {
  /** Empty for a caller without a credential, who may use every lease. */
  readonly subject: string;
  readonly key?: RetryKey | undefined;
}

export interface LeaseRequest extends Origin {
  readonly type: "acquire";
  /** Identifies this HTTP request. It becomes the lease's id, unless a request with the same key already waits. */
  readonly ticket: string;
  readonly name: string;
  readonly mode: Acquisition["mode"];
  readonly how: Acquisition["how"];
  readonly owner: string;
  readonly ttlMs: number;
  /** The node's `maxSessions`. It travels in the command, because nodes may differ in it. */
  readonly maxLeases: number;
  /** Whether the wait is over, so that the answer must be final. */
  readonly isLast: boolean;
}

export type GatewayCommand =
  /** Runs an encoded command in a session that ends with it. */
  | (Origin & { readonly type: "call"; readonly body: Uint8Array })
  /** Repeating it is harmless. It is repeated after each notice, to collect the outcome. */
  | LeaseRequest
  /** The caller of an `acquire` has gone. */
  | (Origin & { readonly type: "leave"; readonly ticket: string })
  | (Origin & { readonly type: "renew" | "release"; readonly lease: string });

/** Runs an encoded query for a caller who may read only these names of its machine. */
export interface GatewayQuery {
  readonly body: Uint8Array;
  readonly readable?: readonly NamePattern[] | undefined;
}

/** The reply to `acquire`. After `waiting`, the node's session gets the ticket as a notice when the request is decided. */
export type LeaseReply = { readonly lease: string; readonly token: bigint } | "waiting" | "unavailable";

/** The lock machine's call for a lease. The lease has a session of its own, so this is always its first request. */
export function acquireCall({ name, mode, how, owner }: Pick<LeaseRequest, "name" | "mode" | "how" | "owner">): Call {
  const input: Acquisition = { name, xid: 1, mode, owner, how, keep: false, ageMs: 0 };
  return { machine: LOCK_MACHINE.name, name: "acquire", input, version: 1 };
}

/** The name of the one command and of the one query. */
export const GATEWAY_CALL = "gateway";

/** The codes of the gateway's own refusals. The prefix separates them from those of the machine that was called. */
export type GatewayRefusal = `~${"KeyReused" | "TooManyKeys" | "TooManyLeases" | "NoLease" | "OtherSubject"}`;

export interface GatewaySchemas {
  readonly command: v.GenericSchema<GatewayCommand>;
  readonly query: v.GenericSchema<GatewayQuery>;
}

/** A function, so that bundlers can drop the schemas from clients. */
export function gatewaySchemas(): GatewaySchemas {
  const text = v.pipe(v.string(), v.maxLength(256));
  const count = v.pipe(v.number(), v.safeInteger(), v.minValue(1));
  const body = v.custom<Uint8Array>((value) => value instanceof Uint8Array);
  const origin = { subject: text, key: v.optional(v.strictObject({ name: text, fingerprint: text, ttlMs: count })) };
  const command = v.variant("type", [
    v.strictObject({ type: v.literal("call"), ...origin, body }),
    v.strictObject({
      type: v.literal("acquire"),
      ...origin,
      ticket: text,
      name: v.string(),
      mode: v.picklist(["exclusive", "shared"]),
      how: v.picklist(["wait", "ifAvailable", "steal"]),
      owner: text,
      ttlMs: count,
      maxLeases: count,
      isLast: v.boolean(),
    }),
    v.strictObject({ type: v.literal("leave"), ...origin, ticket: text }),
    v.strictObject({ type: v.picklist(["renew", "release"]), ...origin, lease: text }),
  ]);
  const readable = v.optional(v.array(v.strictObject({ name: v.string(), isPrefix: v.boolean() })));
  return { command, query: v.strictObject({ body, readable }) };
}
