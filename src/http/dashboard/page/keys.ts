/**
 * The tab that browses the key-value store. A slash in a key separates folders.
 * @module
 */
import { h } from "preact";
import { useState } from "preact/hooks";
import type { FolderRow, KeyRow } from "../api.ts";
import { call, usePoll } from "./api-client.ts";
import { badge, el, elWith, NONE, userText, type View } from "./html.ts";
import { KeyPanel, sizeOf } from "./key.ts";
import { breadcrumbs, linkTo, nameIn } from "./key-links.ts";
import { type Column, listing, table, usePaging, useSearchBox } from "./table.ts";

export function KeysTab({ isAdmin, query }: { readonly isAdmin: boolean; readonly query: URLSearchParams }): View {
  const [name, folder = ""] = [nameIn(query, "key"), nameIn(query, "folder")];
  return name === undefined ? h(Folder, { key: folder, folder, isAdmin }) : h(KeyPanel, { key: name, name });
}

function Folder({ folder, isAdmin }: { readonly folder: string; readonly isAdmin: boolean }): View {
  const [text, searchBox] = useSearchBox("Key prefix");
  const [hasFolders, setHasFolders] = useState(true);
  const filter = { prefix: folder + text, hasFolders };
  const paging = usePaging<string>(filter);
  const search = { ...filter, after: paging.cursor };
  const polled = usePoll("listing", search, () => call("keys", search));
  const link = (row: KeyRow | FolderRow): View =>
    "folder" in row
      ? linkTo("folder", row.folder, el("b", userText(row.folder.slice(folder.length))))
      : linkTo("key", row.key, userText(row.key.slice(folder.length)));
  const ofKey = (cell: (row: KeyRow) => View) => (row: KeyRow | FolderRow) => ("folder" in row ? NONE : cell(row));
  const columns: Column<KeyRow | FolderRow>[] = [
    { label: "Key", style: ".mono.name", width: "35%", cell: link },
    { label: "Value", style: ".mono", cell: previewOf },
    { label: "Size", style: ".number", width: "8.5rem", cell: ofKey(sizeOf) },
    { label: "Version", style: ".number.mono", width: "8.5rem", cell: ofKey(({ version }) => version) },
  ];
  const empty =
    filter.prefix !== "" ? "No key has this prefix." : `There are no keys${isAdmin ? "" : " that you may read"}.`;
  const checkbox = elWith("input", {
    type: "checkbox",
    checked: hasFolders,
    onChange: () => setHasFolders(!hasFolders),
  });
  return el(
    "section.panel",
    el("div.toolbar", breadcrumbs(folder), searchBox, el("label", checkbox, "Group by folder")),
    listing(polled, paging, { noun: "item", empty }, (rows) =>
      table(columns, rows, (row) => ("folder" in row ? `folder ${row.folder}` : `key ${row.key}`)),
    ),
  );
}

function previewOf(row: KeyRow | FolderRow): View {
  if ("folder" in row) return badge("plain", "folder");
  return row.isText ? userText(row.value) : [badge("plain", "bytes"), ` ${row.value}`];
}
