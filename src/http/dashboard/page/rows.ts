/**
 * Pages through the rows of one table of a machine.
 * @module
 */
import { useState } from "preact/hooks";
import type { RowText } from "../../../client/admin/tables.ts";
import { call, usePoll } from "./api-client.ts";
import { bytes, formattedJson } from "./format.ts";
import { badge, el, elWith, userBlock, userText, type View } from "./html.ts";
import { type Column, expander, listing, table, usePaging, useSearchBox } from "./table.ts";

export function TableRows(names: { readonly machine: string; readonly table: string }): View {
  const [from, searchBox] = useSearchBox("From key");
  const [opened, open] = useState<string | undefined>(undefined);
  const paging = usePaging<string>(from);
  const search = { ...names, from, after: paging.cursor };
  const polled = usePoll("listing", search, () => call("rows", search));
  const keyCell = ({ key }: RowText): View =>
    expander(key, key === opened, () => open(key === opened ? undefined : key));
  const columns: Column<RowText>[] = [
    { label: "Key", style: ".mono.name", width: "30%", cell: keyCell },
    { label: "Row", style: ".mono", cell: ({ row }) => (row ? userText(row) : badge("plain", "too large to show")) },
    { label: "Size", style: ".number", width: "6.5rem", cell: (row) => bytes(row.bytes) },
  ];
  const detailOf = ({ key, row }: RowText): View => key === opened && row && userBlock(formattedJson(row) ?? row);
  const path = [
    elWith("a", { href: "#machines" }, "All machines"),
    el("b", userText(`${names.machine}.${names.table}`)),
  ];
  const empty = from === "" ? "The table is empty." : "No row has this key or a later one.";
  return el(
    "section.panel",
    el("div.toolbar", el("div.breadcrumbs", path), searchBox),
    listing(polled, paging, { noun: "row", empty }, (rows) => table(columns, rows, ({ key }) => key, detailOf)),
  );
}
