/**
 * The tables of a machine's commands, queries and indexes on the Machines tab.
 * @module
 */
import type { CallCosts, QueryCosts } from "../../../../kernel/protocol/costs.ts";
import type { ClusterCosts, ClusterIndex } from "./costs.ts";
import { bytes, count, latency } from "./format.ts";
import { badge, el, NONE, userText, type View } from "./html.ts";
import { type Column, table } from "./table.ts";

function figure<Row>(label: string, cell: (row: Row) => View): Column<Row> {
  return { label, style: ".number", width: "6.5rem", cell };
}

const nameColumn = (label: string): Column<CallCosts> => ({ label, style: ".mono.name", cell: ({ name }) => name });

const CALL_COLUMNS: readonly Column<CallCosts>[] = [
  figure("Calls", ({ runs, denials }) => count(runs + denials)),
  figure("Refused", ({ refusals, denials }) => count(refusals + denials)),
  figure("Time", ({ runs, ms }) => (runs === 0 ? NONE : latency(ms))),
  figure("Per run", ({ runs, ms }) => (runs === 0 ? NONE : latency(ms / runs))),
];

const WATCH_COLUMNS: readonly Column<QueryCosts>[] = [
  figure("Watchers", ({ watchers }) => count(watchers)),
  figure("Reruns", ({ reruns }) => count(reruns)),
  figure("Unchanged", ({ unchangedReruns }) => count(unchangedReruns)),
];

/** `nameOf` shows a running index, given as `TABLE.INDEX`. */
export function costTables({ commands, queries, indexes }: ClusterCosts, nameOf: (index: string) => View): View {
  const indexColumns: readonly Column<ClusterIndex>[] = [
    {
      label: "Index",
      style: ".mono.name",
      cell: ({ table, name, builds }) => (builds.length === 0 ? nameOf : userText)(`${table}.${name}`),
    },
    { label: "State", style: ".wrap", cell: stateOf },
    figure("Entries", ({ entries }) => count(entries)),
    figure("Memory", (index) => bytes(index.bytes)),
  ];
  const byName = ({ name }: CallCosts): string => name;
  return el(
    "div.costs",
    indexes.length > 0 && table(indexColumns, indexes, (_, at) => at),
    commands.length > 0 && table([nameColumn("Command"), ...CALL_COLUMNS], commands, byName),
    queries.length > 0 && table<QueryCosts>([nameColumn("Query"), ...WATCH_COLUMNS, ...CALL_COLUMNS], queries, byName),
  );
}

function stateOf({ builds }: ClusterIndex): View {
  if (builds.length === 0) return "index in use";
  const isBuilt = builds.every(({ built }) => built === 1);
  const progress = builds.map(({ node, built }) => [" ", userText(node), ` ${Math.floor(100 * built)}%`]);
  return [badge("accent", isBuilt ? "index awaits the switch" : "index is being built"), el("span.dim", progress)];
}
