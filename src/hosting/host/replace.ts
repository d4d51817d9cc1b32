/**
 * `replace`: one handle at a time on a directory or a cluster.
 * @module
 */
import { systemEnvironment } from "../../kernel/time/environment.ts";
import type { Handle } from "./handles.ts";
import { processWide } from "./process-wide.ts";

/**
 * Calls `start` once the earlier handle has closed, or has failed to open. `closed` settles when the new one has
 * closed.
 */
export function replaceHandle(target: string, start: () => Promise<Handle>, closed: Promise<void>): Promise<Handle> {
  const latest = processWide("replaceable handles", () => new Map<string, Promise<Handle>>());
  const retired = latest.get(target)?.then(async (old) => {
    // The old handle may have opened just now. Its caller then starts workers, which a closing handle would refuse.
    await new Promise<void>((resolve) => systemEnvironment.afterIteration(resolve));
    await old.close({ graceMs: 0, drainLocks: "release" });
  });
  const opening = retired?.then(start, start) ?? start();
  latest.set(target, opening);
  const forget = (): void => void (latest.get(target) === opening && latest.delete(target));
  void opening.then(() => closed).then(forget, forget);
  return opening;
}
