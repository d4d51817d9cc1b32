import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";

/** Runs a full garbage collection on Node, and does nothing on other runtimes. */
export function collectGarbage(): void {
  if ("Bun" in globalThis || "Deno" in globalThis) return;
  setFlagsFromString("--expose-gc");
  runInNewContext("gc")();
}
