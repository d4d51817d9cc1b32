// The `open` of these suites and of their programs. without-thread.full.ts runs them again with `thread: false`.
import process from "node:process";
import { open as openAsGiven } from "../../../mod.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../../harness/patient.ts";
import { HANG_MS } from "../../harness/within.ts";

export const open: typeof openAsGiven =
  process.env["TEST_WITHOUT_THREAD"] === "1" ? (options) => openAsGiven({ thread: false, ...options }) : openAsGiven;

/**
 * With timeouts that a slow machine does not reach. The members of a cluster keep their `suspectMs`, because it also
 * paces their joins and stops. A handle whose node may be gone keeps its `closeMs`, because it would wait for that long.
 */
export function openPatiently(options) {
  const { data, cluster, shared } = options;
  const isSingle = data !== undefined && cluster === undefined;
  return open({
    ...PATIENT_CLIENT,
    ...(data !== undefined && { dataWaitMs: HANG_MS }),
    ...(isSingle && PATIENT_NODE),
    ...(isSingle && !shared && { closeMs: HANG_MS }),
    ...options,
  });
}
