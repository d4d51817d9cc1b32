/**
 * The tab that browses the key-value store.
 * @module
 */
import { h } from "preact";
import { useState } from "preact/hooks";
import type { KeyRow } from "../api.ts";
import { call, usePoll } from "./api-client.ts";
import { bytes, duration, hexDump, plural } from "./format.ts";
import { badge, el, elWith, notice, userBlock, userText, type View } from "./html.ts";
import { type Column, expander, listing, table, usePaging, useSearchBox } from "./table.ts";

export function KeysTab({ isAdmin }: { readonly isAdmin: boolean }): View {
  const [prefix, searchBox] = useSearchBox("Key prefix");
  const [opened, setOpened] = useState<string | undefined>(undefined);
  const paging = usePaging<string>(prefix);
  const wanted = { prefix, after: paging.cursor };
  const polled = usePoll("listing", wanted, () => call("keys", wanted));
  const name = ({ key }: KeyRow): View =>
    expander(key, opened === key, () => setOpened(opened === key ? undefined : key));
  const columns: Column<KeyRow>[] = [
    { label: "Key", style: ".mono", width: "35%", cell: name },
    {
      label: "Value",
      style: ".mono",
      cell: ({ isText, value }) => (isText ? userText(value) : [badge("plain", "bytes"), ` ${value}`]),
    },
    { label: "Size", style: ".number", width: "8.5rem", cell: sizeOf },
    { label: "Version", style: ".number.mono", width: "8.5rem", cell: ({ version }) => version },
  ];
  const empty = prefix !== "" ? "No key has this prefix." : `There are no keys${isAdmin ? "" : " that you may read"}.`;
  const detailOf = ({ key }: KeyRow): View => opened === key && h(KeyDetail, { name: key });
  return el(
    "section.panel",
    el("div.toolbar", searchBox),
    listing(polled, paging, { noun: "key", empty }, (rows) => table(columns, rows, ({ key }) => key, detailOf)),
  );
}

function sizeOf({ isText, length }: KeyRow): string {
  return isText ? plural(length, "char") : bytes(length);
}

function KeyDetail({ name }: { readonly name: string }): View {
  const { data, error } = usePoll("listing", name, () => call("key", { key: name }));
  if (!data)
    return error ? notice("bad", error.message) : el("p.dim", data === null ? "The key was deleted." : "Loading…");
  const expiry = data.expiresInMs === undefined ? "no TTL" : `expires in ${duration(data.expiresInMs)}`;
  return [
    el("h3", "Key"),
    userBlock(name),
    el("h3", "Value ", el("span.dim", `version ${data.version} · ${sizeOf(data)} · ${expiry}`)),
    data.isText ? userBlock(data.value) : elWith("pre.dump", { tabIndex: 0 }, hexDump(data.value)),
  ];
}
