// The product's own time limits, scaled like those of the tests, so that a process that lacks CPU is not taken for dead.
import { CORE_DEFAULTS } from "../../src/protocol/options.ts";
import { patience } from "./within.ts";

export const scaled = (ms: number) => Math.min(Math.ceil(ms * patience), 600_000);

/** Setting `suspectMs` at all turns early suspicion off, so the usual run sets nothing. */
export const PATIENT_NODE = patience > 1 ? { suspectMs: scaled(CORE_DEFAULTS.suspectMs), slowNodeMs: 0 } : {};

export const PATIENT_CLIENT = { sessionTtlMs: scaled(10_000), timeoutMs: scaled(30_000) };
