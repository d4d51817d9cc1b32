/**
 * The part of the system machine that serves the HTTP API. Unlike a user's machine it calls other machines and sees their
 * notices, so it sits in front of them (docs/internals/http-gateway.md).
 * @module
 */
import * as v from "valibot";
import type { CallAccess } from "../../protocol/access.ts";
import { type Call, encodeNotice, encodeReply } from "../../protocol/calls.ts";
import type { Applied, EntryContext, Notice } from "../../protocol/machine.ts";
import { SYSTEM_MACHINE } from "../../protocol/machine-versions.ts";
import type { SessionId } from "../../protocol/session.ts";
import { GATEWAY_CALL, type GatewayCommand, type GatewayQuery, type GatewaySchemas, gatewaySchemas } from "./calls.ts";
import { answerId, type GatewayState } from "./state.ts";
import { GatewayStep, type Machines } from "./step.ts";

export function isGatewayCall({ machine, name, version }: Call): boolean {
  return machine === SYSTEM_MACHINE && name === GATEWAY_CALL && version === 1;
}

export class Gateway {
  readonly #schemas: GatewaySchemas = gatewaySchemas();
  readonly #machines: Machines;
  readonly #state: () => GatewayState | undefined;

  /** `state` is `undefined` until the cluster runs the system machine. The gateway then changes nothing. */
  constructor(machines: Machines, state: () => GatewayState | undefined) {
    this.#machines = machines;
    this.#state = state;
  }

  /** `undefined` if the call is not for the gateway, or the gateway does not run yet. */
  execute(call: Call, session: SessionId, context: EntryContext): Applied | undefined {
    const state = isGatewayCall(call) ? this.#state() : undefined;
    if (state === undefined) return undefined;
    const command = this.#commandIn(call);
    if (command !== undefined) return new GatewayStep(state, this.#machines, context).execute(command, session);
    return { reply: encodeReply({ type: "failed", code: "InvalidInput", text: "not a gateway command" }), notices: [] };
  }

  /** Takes the notices for leases out of what other machines have sent, and adds those that follow from them. */
  routed(notices: readonly Notice[], context: EntryContext, more?: (step: GatewayStep) => void): readonly Notice[] {
    if (notices.length === 0 && more === undefined) return notices;
    const state = this.#state();
    if (state === undefined) return notices;
    const step = new GatewayStep(state, this.#machines, context);
    step.route(notices);
    more?.(step);
    return step.notices;
  }

  /** The notices that a node's session has not acted on. */
  outstanding(node: SessionId): Uint8Array[] {
    const state = this.#state();
    return (state?.awaitedBy(node) ?? []).flatMap((id) => {
      const lease = state?.leases.get(id);
      if (lease === undefined || (lease.token === undefined && lease.hasFailed !== true)) return [];
      const own = lease.waiters.filter(({ session }) => session === node);
      return own.map(({ ticket }) => encodeNotice(SYSTEM_MACHINE, ticket));
    });
  }

  /** The node that sends a gateway call has checked its caller's rights, and speaks with the authority of an admin. */
  access(call: Call, grows: (body: Uint8Array) => boolean): CallAccess {
    const command = this.#commandIn(call);
    if (command === undefined || this.#isRepeat(command)) return { needs: ["admin"], grows: false };
    return { needs: ["admin"], grows: command.type === "call" ? grows(command.body) : command.type === "acquire" };
  }

  /** The encoded command that a gateway call runs, if it runs one. */
  commandBodyIn(call: Call): Uint8Array | undefined {
    const command = isGatewayCall(call) ? this.#commandIn(call) : undefined;
    return command?.type === "call" ? command.body : undefined;
  }

  queryIn(call: Call): GatewayQuery | undefined {
    return isGatewayCall(call) && v.is(this.#schemas.query, call.input) ? call.input : undefined;
  }

  /** At the quota too, a retry must get its stored answer, and a waiter its grant. */
  #isRepeat(command: GatewayCommand): boolean {
    const state = this.#state();
    if (command.key !== undefined && state?.answers.has(answerId(command)) === true) return true;
    return command.type === "acquire" && state?.leases.has(command.ticket) === true;
  }

  #commandIn({ input }: Call): GatewayCommand | undefined {
    return v.is(this.#schemas.command, input) ? input : undefined;
  }
}
