/**
 * Runs the playground in a Worker, whose timers a busy or hidden page does not delay.
 * @module
 */
import { Playground } from "./playground.ts";
import type { Action } from "./protocol.ts";

const REPORT_INTERVAL_MS = 50;

const playground = new Playground();
const report = async (): Promise<void> => postMessage(await playground.report());

addEventListener("message", ({ data }: MessageEvent<Action>) => {
  playground.perform(data);
  void report();
});
setInterval(report, REPORT_INTERVAL_MS);

// For the browser's console: `playground.cluster.node("a").status`.
Object.assign(globalThis, { playground });
