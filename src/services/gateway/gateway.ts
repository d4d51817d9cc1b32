/**
 * The part of the system machine that serves the HTTP API. Unlike a user's machine it calls other machines and sees
 * their notices, so it sits in front of them (docs/internals/messages.md#the-http-gateway).
 * @module
 */

import * as v from "valibot";
import {
  type Executor,
  type QueryRequest,
  type Reached,
  type Running,
  tryDecodeCall,
} from "../../kernel/machine/contracts/interceptor.ts";
import type { CallKind } from "../../kernel/machine/definitions/access.ts";
import type { CallAccess } from "../../kernel/protocol/access.ts";
import { type Call, encodeNotice, encodeReply } from "../../kernel/protocol/calls.ts";
import type { Applied, EntryContext, Notice, Tick } from "../../kernel/protocol/machine.ts";
import { SYSTEM_MACHINE } from "../../kernel/protocol/machine-versions.ts";
import type { SessionId } from "../../kernel/protocol/session.ts";
import { isCommit } from "../commit/executor.ts";
import { isJobCall } from "../commit/job-call.ts";
import { addedJobsOf } from "../jobs/machine/quota/figures.ts";
import { LOCK_RESERVES } from "../locks/machine/reserves.ts";
import { GATEWAY_CALL, type GatewayCommand, type GatewaySchemas, gatewaySchemas, lowestVersionOf } from "./calls.ts";
import { answerId, type GatewayState } from "./state.ts";
import { GatewayStep } from "./step.ts";

export class Gateway implements Executor {
  readonly #schemas: GatewaySchemas = gatewaySchemas();
  readonly #inner: Executor;
  readonly #system: () => Running<GatewayState> | undefined;

  /** `system` returns `undefined` until the cluster runs the system machine. Until then the gateway changes nothing. */
  constructor(inner: Executor, system: () => Running<GatewayState> | undefined) {
    this.#inner = inner;
    this.#system = system;
  }

  apply(call: Call | undefined, session: SessionId, context: EntryContext): Applied {
    if (isGatewayCall(call)) return this.#applyOwn(call, session, context);
    const applied = this.#inner.apply(call, session, context);
    if (applied.notices.length === 0) return applied;
    return { ...applied, notices: this.#routed(applied.notices, context) };
  }

  query(call: Call | undefined, request: QueryRequest): Uint8Array {
    if (!isGatewayCall(call) || call.version !== 1 || !v.is(this.#schemas.query, call.input))
      return this.#inner.query(call, request);
    const { body, readable } = call.input;
    const asker = readable ? { ...request.asker, scope: () => readable } : request.asker;
    return this.#inner.query(tryDecodeCall(body), { ...request, asker });
  }

  /** A node checks its caller's rights itself, and then sends the gateway call as an administrator. */
  access(kind: CallKind, call: Call | undefined): CallAccess {
    if (call?.machine !== SYSTEM_MACHINE || isCommit(call) || isJobCall(call)) return this.#inner.access(kind, call);
    const command = this.#commandIn(call);
    return { needs: ["admin"], ...(command === undefined ? { grows: false } : this.#growthOf(command)) };
  }

  reaches(call: Call | undefined): readonly Reached[] {
    if (!isGatewayCall(call)) return this.#inner.reaches(call);
    const { type, body } = Object(call.input);
    if (type === "acquire") return [{ machine: "locks", name: "acquire", version: 1 }];
    return body instanceof Uint8Array ? this.#inner.reaches(tryDecodeCall(body)) : [];
  }

  refusal(call: Call | undefined): string | undefined {
    const command = isGatewayCall(call) ? this.#commandIn(call) : undefined;
    return this.#inner.refusal(command !== undefined && "body" in command ? tryDecodeCall(command.body) : call);
  }

  endSession(session: SessionId, isLost: boolean, context: EntryContext): readonly Notice[] {
    return this.#routed(this.#inner.endSession(session, isLost, context), context, (step) => step.nodeGone(session));
  }

  tick(context: EntryContext, tick: Tick): readonly Notice[] {
    return this.#routed(this.#inner.tick(context, tick), context, (step) => step.tick(tick));
  }

  /** Adds the tickets of a node's waiters whose request has been granted or has failed. */
  outstanding(session: SessionId): readonly Uint8Array[] {
    const state = this.#system()?.state;
    const tickets = (state?.awaitedBy(session) ?? []).flatMap((id) => {
      const lease = state?.leases.get(id);
      if (lease === undefined || (lease.token === undefined && lease.hasFailed !== true)) return [];
      const own = lease.waiters.filter((waiter) => waiter.session === session);
      return own.map(({ ticket }) => encodeNotice(SYSTEM_MACHINE, ticket));
    });
    return [...this.#inner.outstanding(session), ...tickets];
  }

  #applyOwn(call: Call, node: SessionId, context: EntryContext): Applied {
    const system = this.#system();
    // The generic refusal for a machine or version that does not run is also what older releases answer.
    if (system === undefined || call.version > system.version) return this.#inner.apply(call, node, context);
    const command = this.#commandIn(call);
    if (command !== undefined) return new GatewayStep(system.state, this.#inner, context).execute(command, node);
    return { reply: encodeReply({ type: "failed", code: "InvalidInput", text: "not a gateway command" }), notices: [] };
  }

  /** Acts on the notices that are addressed to leases, then runs `more`. Returns the notices for real sessions. */
  #routed(notices: readonly Notice[], context: EntryContext, more?: (step: GatewayStep) => void): readonly Notice[] {
    const system = this.#system();
    if (system === undefined) return notices;
    const step = new GatewayStep(system.state, this.#inner, context);
    step.route(notices);
    more?.(step);
    return step.notices;
  }

  /**
   * A repeated request never counts as growth: even at the quota a retry gets its stored answer, and a waiter its
   * grant.
   */
  #growthOf(command: GatewayCommand): Pick<CallAccess, "grows" | "reserve" | "additions"> {
    const state = this.#system()?.state;
    if (command.key !== undefined && state?.answers.has(answerId(command)) === true) return { grows: false };
    if ("body" in command) {
      const access = this.#inner.access("command", tryDecodeCall(command.body));
      const { grows, reserve } = access;
      // No handler of a job waits for a call of the HTTP API, so `addsFrom` does not apply.
      const { addsTo, keepsIds } = addedJobsOf(access);
      return { grows, ...(reserve && { reserve }), ...(addsTo && { additions: { addsTo, keepsIds } }) };
    }
    const grows =
      (command.type === "acquire" || command.type === "create") && state?.leases.has(command.ticket) !== true;
    return grows ? { grows, reserve: LOCK_RESERVES.requests } : { grows };
  }

  /** A call of version 1 with a field of version 2 is invalid, as it is for nodes that have only version 1. */
  #commandIn({ input, version }: Call): GatewayCommand | undefined {
    return v.is(this.#schemas.command, input) && lowestVersionOf(input) <= version ? input : undefined;
  }
}

function isGatewayCall(call: Call | undefined): call is Call & { readonly name: typeof GATEWAY_CALL } {
  return call?.machine === SYSTEM_MACHINE && call.name === GATEWAY_CALL;
}
