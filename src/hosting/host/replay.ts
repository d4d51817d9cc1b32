/**
 * Makes `open` wait for the replay of a single node. No peer can repair such a node, so after a replay with other
 * results every call would wait for its timeout.
 * @module
 */

import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { type Divergence, KEPT_GLOBALS_ADVICE, suspectsText } from "../../kernel/protocol/results.ts";
import type { ReplicaDriver } from "../../kernel/replica/replica.ts";
import { wait } from "../../kernel/time/clock.ts";
import { knownFault } from "../../services/jobs/machine/known-fault.ts";

const POLL_MS = 5;

/** @throws {ViewstampError} `Diverged`, or the error that stopped the node */
export async function awaitReplay(replica: ReplicaDriver, data: string): Promise<void> {
  for (let through: number | undefined; ; await wait(POLL_MS)) {
    const { divergence, applied, commit, viewstamp, machines } = await replica.status().catch(async (error) => {
      throw (await replica.stopped) ?? error;
    });
    through ??= commit;
    if (divergence === undefined && applied >= through) return;
    if (divergence === undefined) continue;
    await replica.stop();
    const text =
      `the replay of the log in ${data} gives other replies than clients got, at or before log index ${divergence.seqno}.${suspectsText(divergence)} ` +
      `No data was changed. ${causeOf(divergence)}${knownFault(machines)}. To accept the new results, which ` +
      `changes what clients were told, copy the directory and pass acceptResultsThrough: ${viewstamp.seqno} to open`;
    throw new ViewstampError("Diverged", text, { data: { ...divergence } });
  }
}

function causeOf({ runtime, expectedRuntime }: Divergence): string {
  const remedy = "open and close the directory once with the old code, and the change applies only to later commands";
  if (expectedRuntime !== "" && expectedRuntime !== runtime)
    return `A handler was edited, or computes other results on ${runtime}. On ${expectedRuntime}, ${remedy}`;
  return `A handler may use something outside its state, such as crypto. ${KEPT_GLOBALS_ADVICE}. If a handler or init was edited without a new version instead, ${remedy}`;
}
