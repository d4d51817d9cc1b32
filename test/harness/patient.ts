// The product's own time limits, scaled like those of the tests, so that a process that lacks CPU is not taken for
// dead.
import { CORE_DEFAULTS } from "../../src/protocol/options.ts";
import { patience } from "./within.ts";

export const scaled = (ms: number) => Math.min(Math.ceil(ms * patience), 600_000);

/** The patience of the workflows, which must test the nodes as they ship. */
const MAX_PATIENCE_WITH_DEFAULTS = 3;

/** These options turn off the detection of slow nodes, and also early suspicion, as any `suspectMs` does. */
export const PATIENT_NODE =
  patience > MAX_PATIENCE_WITH_DEFAULTS ? { suspectMs: scaled(CORE_DEFAULTS.suspectMs), slowNodeMs: 0 } : {};

export const PATIENT_CLIENT = { sessionTtlMs: scaled(10_000), timeoutMs: scaled(30_000) };
