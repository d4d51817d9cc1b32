/**
 * Plugs the services into the system machine, whose state is the gateway's.
 * @module
 */

import { withAccount } from "../../kernel/machine/contracts/account.ts";
import type { Running } from "../../kernel/machine/contracts/interceptor.ts";
import type { Services } from "../../kernel/machine/contracts/services.ts";
import type { AnyMachine } from "../../kernel/machine/definitions/definition.ts";
import type { SystemState } from "../../kernel/machine/system.ts";
import { systemMachine } from "../../kernel/machine/system.ts";
import { CommitExecutor } from "../commit/executor.ts";
import { GATEWAY_CALL } from "../gateway/calls.ts";
import { Gateway } from "../gateway/gateway.ts";
import { GatewayState, restoration, slicesOf } from "../gateway/state.ts";
import { JOB_CARRIER } from "../jobs/machine/carrier.ts";
import { JOB_CALL } from "../jobs/machine/journal/calls.ts";
import { knownFault } from "../jobs/machine/known-fault.ts";
import { JOB_OUTBOXES } from "../jobs/machine/outbox.ts";
import { batchMemory } from "../jobs/machine/quota/costs.ts";
import { quotaOfServices } from "./quota.ts";

const SERVICES: Services = {
  intercept: (inner, own) =>
    new Gateway(new CommitExecutor(inner, () => own()?.version ?? 0), own as () => Running<GatewayState> | undefined),
  contentOf: (input) => {
    const { body } = Object(input);
    return body instanceof Uint8Array ? body : batchMemory(input);
  },
  wrappers: /* @__PURE__ */ new Map([
    [GATEWAY_CALL, { endsSessions: true }],
    [JOB_CALL, { endsSessions: false }],
  ]),
  quota: quotaOfServices,
  outboxes: JOB_OUTBOXES,
  // Users' machines may have the names of the other built-in ones.
  releasedMachines: [JOB_CARRIER.machine],
  knownFault,
};

const STATE: SystemState<GatewayState> = {
  init: () => new GatewayState(),
  deadline: (state) => state.deadline,
  tick: () => {},
  snapshot: withAccount(slicesOf, {
    bytes: (state) => state.bytes,
    count: (state) => ({ reservedBytes: state.leaseBytes }),
  }),
  restore: restoration,
};

/** A lower `level` imitates an older release. */
export function systemOfServices(level?: number): AnyMachine {
  return systemMachine(SERVICES, STATE as SystemState, level);
}
