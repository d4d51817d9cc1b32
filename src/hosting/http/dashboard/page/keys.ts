/**
 * The tab that browses the key-value store. A slash in a key separates folders.
 * @module
 */
import { h } from "preact";
import type { FolderRow, KeyRow } from "../api.ts";
import { duration } from "./format.ts";
import { badge, checkbox, el, NONE, userName, userText, type View } from "./html.ts";
import { hasDraft, KeyPanel, sizeOf } from "./key.ts";
import { breadcrumbs, linkTo, nameIn } from "./key-links.ts";
import { useRemembered } from "./place.ts";
import { usePoll } from "./poll.ts";
import { type Column, listing, table, usePaging, useSearchBox } from "./table.ts";

export function KeysTab({ query }: { readonly query: URLSearchParams }): View {
  const [name, folder = ""] = [nameIn(query, "key"), nameIn(query, "folder")];
  return name === undefined ? h(Folder, { key: folder, folder }) : h(KeyPanel, { key: name, name });
}

function Folder({ folder }: { readonly folder: string }): View {
  const [text, searchBox] = useSearchBox("Key prefix");
  const [hasFolders, setHasFolders] = useRemembered("folders", true);
  const filter = { prefix: folder + text, hasFolders };
  const paging = usePaging<string>("keys", filter);
  const search = { ...filter, after: paging.cursor };
  const polled = usePoll("listing", search, (call) => call("keys", search));
  const link = (row: KeyRow | FolderRow): View =>
    "folder" in row
      ? linkTo("folder", row.folder, el("b", userName(row.folder.slice(folder.length))))
      : linkTo("key", row.key, userName(row.key.slice(folder.length)));
  const ofKey = (cell: (row: KeyRow) => View) => (row: KeyRow | FolderRow) => ("folder" in row ? NONE : cell(row));
  const columns: Column<KeyRow | FolderRow>[] = [
    { label: "Key", style: ".mono.name", width: "35%", cell: link },
    { label: "Value", style: ".mono", cell: previewOf },
    { label: "Size", style: ".number", width: "8.5rem", cell: ofKey(sizeOf) },
    { label: "TTL", style: ".number.wrap", width: "8.5rem", cell: ofKey(lifetimeOf) },
    { label: "Version", style: ".number.mono", width: "8.5rem", cell: ofKey(({ version }) => version) },
  ];
  const readable = polled.data?.mayReadAll ? "" : " that you may read";
  const empty = filter.prefix === "" ? `There are no keys${readable}.` : `No key${readable} has this prefix.`;
  return el(
    "section.panel",
    el("div.toolbar", breadcrumbs(folder), searchBox, checkbox("Group by folder", hasFolders, setHasFolders)),
    listing(polled, paging, { noun: "item", empty }, (rows) =>
      table(columns, rows, (row) => ("folder" in row ? `folder ${row.folder}` : `key ${row.key}`)),
    ),
  );
}

function previewOf(row: KeyRow | FolderRow): View {
  if ("folder" in row) return badge("plain", "folder");
  const value = row.isText ? userText(row.value) : [badge("plain", "bytes"), ` ${row.value}`];
  return [hasDraft(row.key) && [badge("warn", "unsaved edit"), " "], value];
}

function lifetimeOf({ expiresInMs, isEphemeral }: KeyRow): View {
  if (expiresInMs === undefined) return isEphemeral ? "ephemeral" : NONE;
  return `${duration(expiresInMs)}${isEphemeral ? ", ephemeral" : ""}`;
}
