/**
 * Tables, and the paging of listings. On a narrow screen the style sheet turns each row into a labelled card.
 * @module
 */
import { Fragment, h } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { Page } from "../api.ts";
import { plural } from "./format.ts";
import { button, el, elWith, userName, type View } from "./html.ts";
import { useRemembered } from "./place.ts";
import { failureOf, type Polled } from "./poll.ts";

export interface Column<Row> {
  readonly label: string;
  /** Classes of its cells, such as `.number`. */
  readonly style?: string;
  /** A CSS width. Columns without one share the rest, so live updates never move a column. */
  readonly width?: string | undefined;
  readonly cell: (row: Row) => View;
}

export function table<Row>(
  columns: readonly Column<Row>[],
  rows: readonly Row[],
  keyOf: (row: Row, at: number) => string | number,
  detailOf?: (row: Row) => View,
): View {
  // With keys, a cell keeps its content when a column appears before it. Two columns may have the same label.
  const keys = columns.map(
    ({ label }, at) => `${columns.slice(0, at).filter((one) => one.label === label).length} ${label}`,
  );
  const head = columns.map(({ label, style = "", width }, at) =>
    elWith(`th${style}`, { key: keys[at], scope: "col", style: { width } }, label),
  );
  const body = rows.map((row, at) => {
    const cells = columns.map(({ label, style = "", cell }, column) =>
      elWith(`td${style}`, { key: keys[column], "data-label": label }, cell(row)),
    );
    const detail = detailOf?.(row);
    const below = detail ? el("tr.detail", elWith("td", { colSpan: columns.length }, detail)) : null;
    return h(Fragment, { key: keyOf(row, at) }, el("tr", cells), below);
  });
  return el("table", el("thead", el("tr", head)), el("tbody", body));
}

/** A name that opens the details of its row. */
export function expander(name: string, isOpen: boolean, toggle: () => void): View {
  return elWith("button.expander", { type: "button", "aria-expanded": isOpen, onClick: toggle }, userName(name));
}

export interface Paging<Cursor> {
  /** `undefined` on the first page. */
  readonly cursor: Cursor | undefined;
  readonly number: number;
  back(): void;
  forward(next: Cursor): void;
}

/** Returns to the first page when `filter` changes. `name` is unique among the listings at one address. */
export function usePaging<Cursor>(name: string, filter: unknown = ""): Paging<Cursor> {
  const key = JSON.stringify(filter);
  const [state, setState] = useRemembered<{ key: string; cursors: readonly Cursor[] }>(`page of ${name}`, {
    key,
    cursors: [],
  });
  if (state.key !== key) setState({ key, cursors: [] });
  const cursors = state.key === key ? state.cursors : [];
  return {
    cursor: cursors.at(-1),
    number: cursors.length + 1,
    back: () => setState({ key, cursors: cursors.slice(0, -1) }),
    forward: (next) => setState({ key, cursors: [...cursors, next] }),
  };
}

/** One page of a listing with its controls, or the reason why there is nothing to show. */
export function listing<Row, Cursor>(
  { data, error, isLoading }: Polled<Page<Row, Cursor>>,
  paging: Paging<Cursor>,
  words: { readonly noun: string; readonly empty: View },
  show: (rows: readonly Row[]) => View,
): View {
  const { rows = [], next } = data ?? {};
  const empty = paging.number > 1 && next === undefined ? `No more ${words.noun}s.` : words.empty;
  const turn = (move: () => void) => (event: Event) => {
    move();
    const panel = (event.target as Element).closest(".panel")!;
    if (panel.getBoundingClientRect().top < 0) panel.scrollIntoView();
  };
  return elWith(
    "div.listing",
    { "aria-busy": isLoading },
    failureOf({ data, error }),
    rows.length > 0 ? show(rows) : !error && el("p.empty", isLoading ? "Loading…" : empty),
    el(
      "footer",
      el("span.dim", isLoading ? "Loading…" : data && `${plural(rows.length, words.noun)} on page ${paging.number}`),
      button("Previous", turn(paging.back), { disabled: paging.number === 1 }),
      button(
        "Next",
        turn(() => paging.forward(next!)),
        { disabled: isLoading || next === undefined },
      ),
    ),
  );
}

export type SearchBox = [text: string, box: View, typed: string];

/** For a box beside others, whose placeholder would not tell it from them once it has a text. */
export function labelled(label: string, box: View): View {
  return el("label.filter", el("span.dim", label), box);
}

/** A search box whose text is remembered for Back. */
export function useSearchBox(label: string, name: string = label): SearchBox {
  return useTextBox(label, ...useRemembered(`search for ${name}`, ""));
}

/** A box that shows `text`, and sets it once the user has stopped typing. Until then, `typed` differs from it. */
export function useTextBox(label: string, text: string, setText: (text: string) => void): SearchBox {
  const [unset, setUnset] = useState<{ readonly text: string } | undefined>(undefined);
  const typed = unset?.text ?? text;
  const latest = useRef(setText);
  latest.current = setText;
  // A layout effect ends together with its box, so the text cannot be set after a sign-out.
  useLayoutEffect(() => {
    if (unset === undefined) return;
    const set = (): void => {
      latest.current(unset.text);
      setUnset((newest) => (newest === unset ? undefined : newest));
    };
    const timer = setTimeout(set, 200);
    return () => clearTimeout(timer);
  }, [unset]);
  const onInput = (event: Event): void => setUnset({ text: (event.target as HTMLInputElement).value });
  const props = { type: "search", placeholder: label, "aria-label": label, spellcheck: false, value: typed, onInput };
  return [text, elWith("input", props), typed];
}
