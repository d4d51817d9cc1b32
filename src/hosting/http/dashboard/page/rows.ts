/**
 * Pages through the rows of one table of a machine.
 * @module
 */
import { useState } from "preact/hooks";
import type { RowText } from "../../../../kernel/client/admin/tables.ts";
import { bytes, formattedJson } from "./format.ts";
import { badge, el, elWith, notice, userBlock, userText, type View } from "./html.ts";
import { named, optionalText } from "./jobs/common.ts";
import { usePoll } from "./poll.ts";
import { fittedWidths, inColumns, type RowCells } from "./row-cells.ts";
import { type Column, expander, listing, table, usePaging, useSearchBox } from "./table.ts";

export function TableRows(names: { readonly machine: string; readonly table: string }): View {
  const [from, searchBox] = useSearchBox("From key");
  const [opened, open] = useState<string | undefined>(undefined);
  const paging = usePaging<string>("rows", from);
  const search = { ...names, from, after: paging.cursor };
  const polled = usePoll("listing", search, (call) => call("rows", search));
  const isIndex = polled.data?.isIndex === true;
  const keyCell = ({ key }: RowText): View =>
    expander(key, key === opened, () => open(key === opened ? undefined : key));
  const detailOf = ({ key, row }: RowText): View => key === opened && row && userBlock(formattedJson(row) ?? row);
  const restCell = ({ row, rest }: RowCells): View => (row ? optionalText(rest) : badge("plain", "too large to show"));
  const show = (page: readonly RowText[]): View => {
    const { names: fields, rows } = inColumns(page);
    const hasRest = rows.some(({ row, rest }) => row === undefined || rest !== undefined);
    const longest = (label: string, textOf: (row: RowCells) => string | undefined): number =>
      Math.max(label.length, ...rows.map((row) => textOf(row)?.length ?? 0));
    const [keyWidth = "30%", ...widths] = fittedWidths([
      longest("Key", ({ key }) => `▸ ${key} `),
      ...fields.map((label) => longest(label, ({ cells }) => cells.get(label))),
    ]);
    const columns: Column<RowCells>[] = [
      { label: "Key", style: ".mono.name", width: keyWidth, cell: keyCell },
      ...fields.map((label, at) => ({
        label,
        style: ".mono",
        width: widths[at],
        cell: (row: RowCells) => optionalText(row.cells.get(label)),
      })),
      ...(hasRest ? [{ label: fields.length === 0 ? "Row" : "Rest of the row", style: ".mono", cell: restCell }] : []),
      { label: isIndex ? "Row size" : "Size", style: ".number", width: "6.5rem", cell: (row) => bytes(row.bytes) },
    ];
    return table(columns, rows, ({ key }) => key, detailOf);
  };
  const path = [
    elWith("a", { href: "#machines" }, "All machines"),
    el("b", userText(`${names.machine}.${names.table}`)),
    isIndex && badge("plain", "index"),
  ];
  const empty = from === "" ? "The table is empty." : "No row has this key or a later one.";
  const isPastKey = polled.data?.isPastKey && !polled.isLoading;
  const missing = isPastKey && notice("warn", "No row has the key ", named(from), ". These are the rows after it.");
  return el(
    "section.panel",
    el("div.toolbar", el("div.breadcrumbs", path), searchBox),
    listing(polled, paging, { noun: "row", empty }, (page) => [missing, show(page)]),
  );
}
