/**
 * The calls with which a node acts for its HTTP callers. They are calls of the system machine, so they and their
 * replies are part of the format (docs/internals/messages.md#the-http-gateway).
 * @module
 */

import * as v from "valibot";
import type { ClientParts } from "../../kernel/machine/definitions/definition.ts";
import type { NamePattern } from "../../kernel/protocol/access.ts";
import type { Call } from "../../kernel/protocol/calls.ts";
import type { MachineVersion } from "../../kernel/protocol/machine.ts";
import { SYSTEM_MACHINE } from "../../kernel/protocol/machine-versions.ts";
import { type Acquisition, LOCK_MACHINE } from "../locks/machine/messages.ts";
import { GATEWAY_LEVELS } from "./levels.ts";

/** An `Idempotency-Key`. */
export interface RetryKey {
  readonly name: string;
  /** A hash of the request. */
  readonly fingerprint: string;
  /** How long the answer is stored. */
  readonly ttlMs: number;
  /** Version 2: the budget for all stored answers. It travels in the command, because nodes differ in their quotas. */
  readonly budgetBytes?: number | undefined;
  /** Version 2: earlier keys of the same subject whose answers the caller has received. */
  readonly acks?: readonly AnswerAck[] | undefined;
}

export interface AnswerAck {
  /** The idempotency key. */
  readonly name: string;
  /**
   * Whether only one attempt was sent. Otherwise a late attempt may still arrive, and the key must stay to refuse it.
   */
  readonly isOnlyAttempt: boolean;
}

/** The limit on the acknowledgements in one command. */
export const MAX_ACKS = 64;

/** The HTTP caller, as the node has authenticated it. */
export interface Origin {
  /** Empty for a caller without a credential. Such a caller may use every lease. */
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
  /** Runs an encoded command in a session that ends with it, or (version 2) in the session of a lease. */
  | (Origin & { readonly type: "call"; readonly body: Uint8Array; readonly lease?: string | undefined })
  /** Version 3: runs an encoded commit if these leases last, and with `release` ends them if it is done. */
  | (Origin & {
      readonly type: "commit";
      readonly body: Uint8Array;
      readonly holding: readonly string[];
      readonly release: boolean;
    })
  /** Version 2: creates a lease without a lock. */
  | (Origin & { readonly type: "create" } & Pick<LeaseRequest, "ticket" | "ttlMs" | "maxLeases">)
  /** This command is idempotent. The node repeats it after each notification, to collect the outcome. */
  | LeaseRequest
  /** The caller of an `acquire` has gone. */
  | (Origin & { readonly type: "leave"; readonly ticket: string })
  | (Origin & { readonly type: "renew" | "release"; readonly lease: string });

/** Runs an encoded query for a caller that may read only these names of its machine. */
export interface GatewayQuery {
  readonly body: Uint8Array;
  readonly readable?: readonly NamePattern[] | undefined;
}

/**
 * The reply to `acquire`. After `waiting`, the node's session gets the ticket as a notice when the request is decided.
 */
export type LeaseReply = { readonly lease: string; readonly token: bigint } | "waiting" | "unavailable";

/** The lock machine's call for a lease. The lease has a session of its own, so this is always its first request. */
export function acquireCall({ name, mode, how, owner }: Pick<LeaseRequest, "name" | "mode" | "how" | "owner">): Call {
  const input: Acquisition = { name, xid: 1, mode, owner, how, keep: false, ageMs: 0 };
  return { machine: LOCK_MACHINE.name, name: "acquire", input, version: 1 };
}

/** The lowest version of the system machine that has this command. */
export function lowestVersionOf(command: GatewayCommand): 1 | 2 | 3 {
  if (command.type === "commit") return GATEWAY_LEVELS.commit;
  if (command.type === "create" || (command.type === "call" && "lease" in command)) return GATEWAY_LEVELS.plainLeases;
  const usesBudget = command.key !== undefined && ("budgetBytes" in command.key || "acks" in command.key);
  return usesBudget ? GATEWAY_LEVELS.answerBudget : GATEWAY_LEVELS.httpGateway;
}

/** The system machine as a node's own client calls it. */
export const GATEWAY_MACHINE: MachineVersion & { readonly client: ClientParts } = {
  name: SYSTEM_MACHINE,
  version: GATEWAY_LEVELS.commit,
  client: { lowestVersion: (_, input) => ({ version: lowestVersionOf(input as GatewayCommand), input }) },
};

/** The name of the one command and of the one query. */
export const GATEWAY_CALL = "gateway";

/** The codes of the gateway's own refusals. The prefix separates them from those of the machine that was called. */
export type GatewayRefusal =
  `~${"KeyReused" | "Acknowledged" | "TooManyKeys" | "TooManyLeases" | "NoLease" | "LeaseNotHeld" | "OtherSubject"}`;

export interface GatewaySchemas {
  readonly command: v.GenericSchema<GatewayCommand>;
  readonly query: v.GenericSchema<GatewayQuery>;
}

/** A function, so that bundlers can drop the schemas from clients. */
export function gatewaySchemas(): GatewaySchemas {
  const text = v.pipe(v.string(), v.maxLength(256));
  const count = v.pipe(v.number(), v.safeInteger(), v.minValue(1));
  const body = v.custom<Uint8Array>((value) => value instanceof Uint8Array);
  const acks = v.pipe(v.array(v.strictObject({ name: text, isOnlyAttempt: v.boolean() })), v.maxLength(MAX_ACKS));
  const key = v.strictObject({
    name: text,
    fingerprint: text,
    ttlMs: count,
    budgetBytes: v.optional(count),
    acks: v.optional(acks),
  });
  const origin = { subject: text, key: v.optional(key) };
  const command = v.variant("type", [
    v.strictObject({ type: v.literal("call"), ...origin, body, lease: v.optional(text) }),
    v.strictObject({ type: v.literal("commit"), ...origin, body, holding: v.array(text), release: v.boolean() }),
    v.strictObject({ type: v.literal("create"), ...origin, ticket: text, ttlMs: count, maxLeases: count }),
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
