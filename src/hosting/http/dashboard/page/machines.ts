/**
 * The tab that lists each machine with its versions, size, tables, gauges, and the costs of its calls and indexes.
 * @module
 */
import { h } from "preact";
import type { NodeStatus } from "../../../../kernel/protocol/client-messages.ts";
import type { MachineRow, Overview } from "../api.ts";
import { costTables } from "./cost-tables.ts";
import { clusterCosts, offersOf } from "./costs.ts";
import { bytes, count, plural } from "./format.ts";
import { el, elWith, NONE, panel, userText, type View } from "./html.ts";
import { encodedName, nameIn } from "./key-links.ts";
import { failureOf, usePoll } from "./poll.ts";
import { TableRows } from "./rows.ts";

export function MachinesTab({
  overview,
  query,
}: {
  readonly overview: Overview;
  readonly query: URLSearchParams;
}): View {
  const [machine = "", table] = [nameIn(query, "machine"), nameIn(query, "table")];
  return table === undefined ? h(Machines, { overview }) : h(TableRows, { key: `${query}`, machine, table });
}

function Machines({ overview }: { readonly overview: Overview }): View {
  const statuses = overview.nodes.flatMap(({ status }) => status ?? []);
  const { data, error } = usePoll("listing", "", (call) => call("machines", {}));
  return [
    failureOf({ data, error }),
    data?.rows.map((machine) => machinePanel(machine, statuses)),
    el("p.dim", "To run a call from a shell: ", el("code", "viewstamp call MACHINE.CALL JSON")),
  ];
}

function machinePanel(machine: MachineRow, statuses: readonly NodeStatus[]): View {
  const { name, version, gauges, commands, queries } = machine;
  const costs = clusterCosts(statuses, name);
  const offers = offersOf(statuses, name).map(({ version, isHeld, nodes }) =>
    el("span", `version ${version} by `, userText(nodes.join(", ")), isHeld && el("span.dim", " (held back)")),
  );
  const size = machine.bytes === undefined ? "not measured yet" : bytes(machine.bytes);
  const names = (calls: readonly string[]): View[] => calls.map((one) => el("code", one));
  const figures = gauges.map((gauge) => {
    const format = gauge.name.endsWith("_bytes") ? bytes : count;
    const limit = gauge.limit !== undefined && ` of ${format(gauge.limit)}`;
    return el("span", el("span.dim", `${gauge.name} `), el("b", format(gauge.value)), limit);
  });
  // Only an admin gets the tables, and may read their rows.
  const link = (table: string): View =>
    machine.tables.length === 0
      ? userText(table)
      : elWith("a", { href: `#machines?machine=${name}&table=${encodedName(table)}` }, userText(table));
  const tables = machine.tables
    .filter(({ isIndex }) => !isIndex)
    .map((one) => el("span", link(one.table), el("span.dim", ` ${plural(one.rows, "row")}, ${bytes(one.bytes)}`)));
  const row = (label: string, items: readonly View[]): View => [
    el("dt", label),
    el("dd", items.length > 0 ? items : NONE),
  ];
  return panel(
    name,
    `running version ${version} · ${size}`,
    el(
      "dl.facts",
      row("Offered", offers),
      tables.length > 0 && row("Tables", tables),
      costs === undefined && [row("Commands", names(commands)), row("Queries", names(queries))],
      row("Gauges", figures),
      machine.hidesCosts && row("Costs", [el("span.dim", `These figures need the right ${name}:read:*`)]),
    ),
    costs && costTables(costs, link),
  );
}
