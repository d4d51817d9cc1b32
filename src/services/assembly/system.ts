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
import { COMMIT_CALL } from "../commit/calls.ts";
import { CommitExecutor } from "../commit/executor.ts";
import { GATEWAY_CALL } from "../gateway/calls.ts";
import { Gateway } from "../gateway/gateway.ts";
import { GatewayState, restoration, slicesOf } from "../gateway/state.ts";
import { JOB_CALL } from "../jobs/machine/journal/calls.ts";
import { JOB_OUTBOXES } from "../jobs/machine/outbox.ts";
import { batchMemory } from "../jobs/machine/quota/costs.ts";
import { quotaOfServices } from "./quota.ts";

const SERVICES: Services = {
  intercept: (inner, own) =>
    new Gateway(new CommitExecutor(inner, () => own()?.version ?? 0), own as () => Running<GatewayState> | undefined),
  systemCommands: {
    [GATEWAY_CALL]: { wraps: true, endsSessions: true },
    [JOB_CALL]: { wraps: true },
    [COMMIT_CALL]: { overhead: (_, input) => batchMemory(input) },
  },
  quota: quotaOfServices,
  outboxes: JOB_OUTBOXES,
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
