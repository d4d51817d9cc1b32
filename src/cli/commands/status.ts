/**
 * `viewstamp status`: the state of each node, and what it means for the cluster.
 * @module
 */
import { askCluster } from "../ask-cluster.ts";
import { type Command, jsonOption } from "../command.ts";
import { accessOf, clientOptions, nodesOf, timeoutOf } from "../connection.ts";
import { reportLines } from "../output/status-report.ts";

export const status: Command = {
  name: "status",
  summary: "Show the current view, the state of each node, and any problems",
  positionals: [],
  options: clientOptions({
    "timeout-ms": { type: "string", value: "MS", help: "wait this long for each node (default 2000)" },
    json: jsonOption,
  }),
  details: [
    "The exit code is 0 if any node answered, even if the cluster is not serving. It is 3 if none answered, and 9 if " +
      "the credential was refused. For probes, use viewstamp health.",
  ],
  run: async (args, terminal) => {
    const { report, code } = await askCluster(nodesOf(args), accessOf(args), timeoutOf(args, 2000));
    const lines = args.has("json") ? [JSON.stringify(report)] : reportLines(report, terminal.dataStyle);
    for (const line of lines) terminal.data(line);
    return code;
  },
};
