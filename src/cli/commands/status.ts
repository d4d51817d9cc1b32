/**
 * `viewstamp status`: the state of each node, and what it means for the cluster.
 * @module
 */
import { askCluster } from "../ask-cluster.ts";
import { type Command, jsonOption } from "../command.ts";
import { accessOf, clientOptions, nodesOf, timeoutOf } from "../connection.ts";
import { exitCode } from "../exit-codes.ts";
import { reportLines } from "../output/status-report.ts";
import { verificationLines } from "../output/verification.ts";
import { verifyStates } from "../verify-states.ts";

export const status: Command = {
  name: "status",
  summary: "Show the current view, the state of each node, and any problems",
  positionals: [],
  options: clientOptions({
    "timeout-ms": {
      type: "string",
      value: "MS",
      help: "wait this long for each node (default 2000; 60000 for --verify)",
    },
    verify: { type: "boolean", help: "also compare the state of all nodes at one log index; needs the admin right" },
    json: jsonOption,
  }),
  details: [
    "The exit code is 0 if any node answered, even if the cluster is not serving. It is 3 if none answered, and 9 if " +
      "the credential was refused. For probes, use viewstamp health.",
    "With --verify the exit code is 1 if a node's state differs from the primary's, and 3 if a node could not be compared.",
  ],
  run: async (args, terminal) => {
    const { report, code } = await askCluster(nodesOf(args), accessOf(args), timeoutOf(args, 2000));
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
