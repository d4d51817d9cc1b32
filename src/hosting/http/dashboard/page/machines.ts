/**
 * The tab that lists each machine with its version, size, tables, gauges and calls.
 * @module
 */
import { h } from "preact";
import type { MachineRow } from "../api.ts";
import { bytes, count, plural } from "./format.ts";
import { el, elWith, NONE, panel, userText, type View } from "./html.ts";
import { encodedName, nameIn } from "./key-links.ts";
import { failureOf, usePoll } from "./poll.ts";
import { TableRows } from "./rows.ts";

export function MachinesTab({ query }: { readonly query: URLSearchParams }): View {
  const [machine = "", table] = [nameIn(query, "machine"), nameIn(query, "table")];
  return table === undefined ? h(Machines, {}) : h(TableRows, { key: `${query}`, machine, table });
}

function Machines(): View {
  const { data, error } = usePoll("listing", "", (call) => call("machines", {}));
  return [
    failureOf({ data, error }),
    data?.rows.map(machinePanel),
    el("p.dim", "To run a call from a shell: ", el("code", "viewstamp call MACHINE.CALL JSON")),
  ];
}

function machinePanel(machine: MachineRow): View {
  const { name, version, newestVersion, gauges, commands, queries } = machine;
  const upgrade = newestVersion > version ? `, this node supports ${newestVersion}` : "";
  const size = machine.bytes === undefined ? "not measured yet" : bytes(machine.bytes);
  const names = (calls: readonly string[]): View[] => calls.map((one) => el("code", one));
  const figures = gauges.map((gauge) => {
    const format = gauge.name.endsWith("_bytes") ? bytes : count;
    const limit = gauge.limit !== undefined && ` of ${format(gauge.limit)}`;
    return el("span", el("span.dim", `${gauge.name} `), el("b", format(gauge.value)), limit);
  });
  const tables = machine.tables.map((one) => {
    const link = elWith(
      "a",
      { href: `#machines?machine=${name}&table=${encodedName(one.table)}` },
      userText(one.table),
    );
    return el("span", link, el("span.dim", ` ${plural(one.rows, "row")}, ${bytes(one.bytes)}`));
  });
  const row = (label: string, items: readonly View[]): View => [
    el("dt", label),
    el("dd", items.length > 0 ? items : NONE),
  ];
  return panel(
    name,
    `version ${version}${upgrade} · ${size}`,
    el(
      "dl.facts",
      tables.length > 0 && row("Tables", tables),
      row("Commands", names(commands)),
      row("Queries", names(queries)),
      row("Gauges", figures),
    ),
  );
}
