/**
 * What the parts of the jobs client share.
 * @module
 */
import type { MachineClient } from "../../client/connect.ts";
import type { Environment } from "../../protocol/environment.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { JobsMachine } from "../machine/machine.ts";

/** How long a background call waits before it is repeated after a refusal. */
export const RETRY_MS = 500;

export interface JobsConnection {
  readonly client: MachineClient<JobsMachine>;
  readonly timers: Pick<Environment, "setTimer" | "afterIteration">;
  /** Aborts when the client is closed. */
  readonly closed: AbortSignal;
  /** The size at which a batch stops growing, in either direction. It is half of the cluster's `maxBodyBytes`. */
  batchBytes: number;
}

/** Waits until the work that is ready has run, so that it goes into one command. */
export function afterIteration({ timers }: JobsConnection): Promise<void> {
  return new Promise((resolve) => timers.afterIteration(resolve));
}

/** Whether a failure is temporary, so that a retry can succeed without any intervention. */
export function isTransient(error: unknown): boolean {
  const codes = ["SessionExpired", "Timeout", "Overloaded", "CalendarNotReady"];
  return error instanceof ViewstampError && codes.includes(error.code);
}
