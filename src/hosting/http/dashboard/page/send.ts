/**
 * Sends changes. Each has a deadline on the nodes' own clocks, and the page gives up only after it, so a change that is
 * held up on its way is never made later. src/kernel/protocol/deadline.ts explains the method.
 * @module
 */
import type { ClockReading, Deadline } from "../../../../kernel/protocol/deadline.ts";
import { type Calls, MAX_CHANGE_BYTES, type Overview } from "../api.ts";
import { CallError, type ChangeName, post } from "./api-client.ts";
import { bytes } from "./format.ts";

/** The node connects to the cluster and makes several calls, each with its own time limit. */
const VALID_MS = 15_000;
/** A large change gets the time to travel at this rate. */
const BYTES_PER_MS = 100;
/** The page waits this much longer than a change is valid, in case its clock runs faster than a node's. */
const DRIFT_FACTOR = 1.1;
/** Within this time, the drift stays far below that margin. */
const MAX_READING_AGE_MS = 60_000;

/** The latest reading of each node's run, and when it arrived. The node has read its clocks before then. */
const readings = new Map<string, { readonly clock: ClockReading; readonly at: number }>();
let lastOverviewAt = Number.NEGATIVE_INFINITY;
let underWay = 0;

export function noteClocks({ nodes }: Overview): void {
  lastOverviewAt = performance.now();
  for (const clock of nodes.flatMap(({ status }) => status?.clock ?? []))
    readings.set(clock.run, { clock, at: performance.now() });
  forgetOldReadings();
}

function forgetOldReadings(): void {
  for (const [run, { at }] of readings) if (performance.now() - at > MAX_READING_AGE_MS) readings.delete(run);
}

/** Every node reaches it within `ms` from now. */
function deadlineIn(ms: number): Deadline {
  if (performance.now() - lastOverviewAt > MAX_READING_AGE_MS)
    throw new Error("Nothing was sent, because no node has answered for a minute.");
  forgetOldReadings();
  return [...readings.values()].map(({ clock: { run, monotonicMs, wallMs }, at }) => {
    const aheadMs = performance.now() - at + ms;
    return { run, monotonicMs: monotonicMs + aheadMs, wallMs: wallMs + aheadMs };
  });
}

/**
 * Sends a change once. When this settles, the change is in the log or never will be.
 * @throws {CallError}
 */
export async function send<Name extends ChangeName>(name: Name, input: Calls[Name][0]): Promise<Calls[Name][1]> {
  const { size } = new Blob([JSON.stringify(input)]);
  if (size > MAX_CHANGE_BYTES) throw new Error(`What you have entered is too large: it has ${bytes(size)}.`);
  const validMs = VALID_MS + size / BYTES_PER_MS;
  const deadline = deadlineIn(validMs);
  const patience = AbortSignal.timeout(Math.ceil(DRIFT_FACTOR * validMs));
  underWay++;
  try {
    return (await post(name, JSON.stringify({ ...input, deadline }), patience)).body as Calls[Name][1];
  } catch (thrown) {
    const { code, message, outcomeUnknown } = thrown as CallError;
    if (!outcomeUnknown && code !== "Unreachable" && code !== "Internal") throw thrown;
    // A proxy or a node has given up, but the change may still be on its way behind it.
    if (!patience.aborted) await new Promise((resolve) => patience.addEventListener("abort", resolve));
    throw new CallError({ code, message, outcomeUnknown: true });
  } finally {
    underWay--;
  }
}

addEventListener("beforeunload", (event) => underWay > 0 && event.preventDefault());
