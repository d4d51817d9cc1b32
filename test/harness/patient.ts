// Timeouts for nodes and clients that a slow machine does not reach, so that a process that lacks CPU is not taken for
// dead.
import { HANG_MS } from "./within.ts";

/**
 * Nodes with these options change their view only when told to, as by a graceful stop. A test that needs a node to be
 * suspected keeps the defaults, and allows for further views.
 */
export const PATIENT_NODE = { suspectMs: 60_000, slowNodeMs: 0 };

export const PATIENT_CLIENT = { sessionTtlMs: HANG_MS, timeoutMs: HANG_MS };
