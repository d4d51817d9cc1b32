/**
 * `viewstamp status`: the state of each node, and what it means for the cluster.
 * @module
 */

import { sleep } from "../../kernel/client/aborts.ts";
import { systemEnvironment } from "../../kernel/time/environment.ts";
import type { ClusterReport } from "../../services/app/cluster-report.ts";
import type { Arguments } from "../arguments.ts";
import { type AskedCluster, askWithRelay } from "../ask-cluster.ts";
import { type Command, jsonOption } from "../command.ts";
import { accessOf, clientOptions, nodesOf, timeoutOf, WAIT_TIMEOUT_MS } from "../connection.ts";
import { exitCode } from "../exit-codes.ts";
import { reportLines } from "../output/status-report.ts";
import type { Terminal } from "../output/terminal.ts";
import { verificationLines } from "../output/verification.ts";
import { verifyStates } from "../verify-states.ts";

const NODE_TIMEOUT_MS = 2000;
const POLL_MS = 250;

export const status: Command = {
  name: "status",
  summary: "Show the current view, the state of each node, and any problems",
  positionals: [],
  options: clientOptions({
    "timeout-ms": {
      type: "string",
      value: "MS",
      help: "wait this long for each node (default 2000; 60000 for --verify); with --wait, in all (default 300000)",
    },
    wait: { type: "boolean", help: "first wait until there is no problem and every member has caught up" },
    verify: { type: "boolean", help: "also compare the state of all nodes at one log index; needs the admin right" },
    json: jsonOption,
  }),
  details: [
    "The exit code is 0 if any node answered, even if the cluster is not serving. It is 3 if none answered, and 9 if " +
      "the credential was refused. For probes, use viewstamp health.",
    "With --wait the exit code is 3 if a problem remains at the timeout. Use it between restarts of nodes.",
    "With --verify the exit code is 1 if a node's state differs from the primary's, and 3 if a node could not be compared.",
  ],
  run: async (args, terminal) => {
    const { report, code } = await (args.has("wait")
      ? waitUntilHealthy(args, terminal)
      : askWithRelay(nodesOf(args), accessOf(args), timeoutOf(args, NODE_TIMEOUT_MS)));
    const isJson = args.has("json");
    if (!isJson) for (const line of reportLines(report, terminal.dataStyle)) terminal.data(line);
    if (!args.has("verify") || code !== exitCode.ok) {
      if (isJson) terminal.data(JSON.stringify(report));
      return code;
    }
    const verified = await verifyStates(report, accessOf(args), timeoutOf(args, 60_000));
    const lines = isJson ? [JSON.stringify({ ...report, verified })] : verificationLines(verified, terminal.dataStyle);
    for (const line of lines) terminal.data(line);
    if (verified.different.length > 0) return exitCode.failed;
    return verified.unchecked.length > 0 ? exitCode.unreachable : exitCode.ok;
  },
};

/** Resolves to the last report. Each new reason to wait is printed, so that a script never hangs in silence. */
async function waitUntilHealthy(args: Arguments, terminal: Terminal): Promise<AskedCluster> {
  const [nodes, access, timeoutMs] = [nodesOf(args), accessOf(args), timeoutOf(args, WAIT_TIMEOUT_MS)];
  const deadline = performance.now() + timeoutMs;
  for (let printed = ""; ; await sleep(systemEnvironment, POLL_MS)) {
    const { report, code } = await askWithRelay(nodes, access, Math.min(timeoutMs, NODE_TIMEOUT_MS));
    const reasons = reasonsToWait(report).join("; ");
    if (reasons === "" || code === exitCode.denied) return { report, code };
    if (performance.now() >= deadline) {
      terminal.message(`viewstamp: not healthy after ${timeoutMs} ms: ${reasons}`);
      return { report, code: exitCode.unreachable };
    }
    if (reasons !== printed) terminal.message(`viewstamp: waiting: ${reasons}`);
    printed = reasons;
  }
}

/**
 * A restarted member that is catching up is not reported as a problem. But stopping the next node meanwhile could stop
 * the cluster. A past pause is no reason to wait: a slow restore would hold up each step of an upgrade for minutes.
 */
export function reasonsToWait({ problems, members, nodes, vid }: ClusterReport): readonly string[] {
  const pauses = nodes.flatMap(({ id, status }) => (status?.slowHandlers ? `${id}: ${status.slowHandlers}` : []));
  const present = problems.filter((problem) => !pauses.includes(problem));
  // A node whose certificate is refused counts as unreachable. The nodes usually share the cause, so one is named.
  const refused = nodes.find(({ reason }) => /\bcertificate\b/.test(reason));
  if (present.length > 0) return refused === undefined ? present : [...present, refused.reason];
  const isCaughtUp = (id: string): boolean =>
    nodes.some(({ status }) => status?.id === id && status.active && status.vid === vid);
  return members.filter((id) => !isCaughtUp(id)).map((id) => `${id}: catching up`);
}
