/**
 * The tab that lists each machine with its version, size, gauges and calls.
 * @module
 */
import type { MachineRow } from "../api.ts";
import { call, usePoll } from "./api-client.ts";
import { bytes, count } from "./format.ts";
import { el, NONE, notice, panel, type View } from "./html.ts";

export function MachinesTab(): View {
  const { data, error } = usePoll("listing", "", () => call("machines", {}));
  return [
    error && error.code !== "Unreachable" && notice("bad", error.message),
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
  const row = (label: string, items: readonly View[]): View => [
    el("dt", label),
    el("dd", items.length > 0 ? items : NONE),
  ];
  return panel(
    name,
    `version ${version}${upgrade} · ${size}`,
    el("dl.facts", row("Commands", names(commands)), row("Queries", names(queries)), row("Gauges", figures)),
  );
}
