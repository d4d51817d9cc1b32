/**
 * The metrics of the calls and indexes of users' machines. A status has them only for the machines that its caller may
 * read.
 * @module
 */
import type { CallCosts, IndexCosts, MachineCosts, QueryCosts } from "../../kernel/protocol/costs.ts";
import type { Family, Sample } from "./prometheus.ts";

type Labelled<Costs> = readonly (readonly [labels: NonNullable<Sample["labels"]>, costs: Costs])[];

export function costFamilies(machines: readonly MachineCosts[]): Family[] {
  const calls: Labelled<CallCosts> = machines.flatMap(({ machine, commands, queries }) => [
    ...commands.map((one) => [{ machine, kind: "command", call: one.name }, one] as const),
    ...queries.map((one) => [{ machine, kind: "query", call: one.name }, one] as const),
  ]);
  const queries: Labelled<QueryCosts> = machines.flatMap(({ machine, queries }) =>
    queries.map((one) => [{ machine, call: one.name }, one] as const),
  );
  const indexes: Labelled<IndexCosts> = machines.flatMap(({ machine, indexes }) =>
    indexes.map((one) => [{ machine, table: one.table, index: one.name }, one] as const),
  );
  return [
    family("call_runs_total", "How often this node has run a command or query.", calls, ({ runs }) => runs),
    family("call_seconds_total", "The time of those runs.", calls, ({ ms }) => ms / 1000),
    family("call_refusals_total", "The runs that ended in an error.", calls, ({ refusals }) => refusals),
    family("call_denials_total", "Calls that rights or allow kept from running.", calls, ({ denials }) => denials),
    family("query_watchers", "The live queries and stores that follow a query.", queries, ({ watchers }) => watchers),
    family("query_reruns_total", "The runs that brought watchers up to date.", queries, ({ reruns }) => reruns),
    family("query_unchanged_reruns_total", "The reruns that changed nothing.", queries, (one) => one.unchangedReruns),
    family("index_bytes", "The memory of a running index.", indexes, ({ built, bytes }) =>
      built === undefined ? bytes : undefined,
    ),
    family("index_built_ratio", "How much of an index of a coming version is built.", indexes, ({ built }) => built),
  ];
}

function family<Costs>(
  name: string,
  help: string,
  all: Labelled<Costs>,
  read: (costs: Costs) => number | undefined,
): Family {
  const samples = all.flatMap(([labels, costs]) => {
    const value = read(costs);
    return value === undefined ? [] : { labels, value };
  });
  return { name: `viewstamp_${name}`, type: name.endsWith("_total") ? "counter" : "gauge", help, samples };
}
