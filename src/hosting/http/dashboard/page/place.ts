/**
 * The operator's place: the page's address, and what was typed, chosen and scrolled to in each entry of the history.
 * An entry holds only a name, because a page cannot erase its other entries when the operator signs out.
 * @module
 */
import { type Context, createContext } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import { FILTER_NAMES } from "../api.ts";
import { randomName } from "./format.ts";
import { store, stored } from "./storage.ts";

/** As many as browsers keep. */
const MAX_ENTRIES = 50;
const SCROLL = "scroll position";
const FILTERS = new RegExp(`&(${FILTER_NAMES.join("|")})=[^&]*`, "g");

interface Shown {
  readonly hash: string;
  readonly entry: string;
}

/** The place that is being shown. It follows the browser's a moment later. */
export const Place: Context<Shown> = createContext({ hash: "", entry: "" });

const memories = new Map<string, Record<string, unknown>>(JSON.parse(stored("places") ?? "[]"));
let current = arrive();
let show: ((place: Shown) => void) | undefined;
/** The position to return to. The content that reaches so far comes later, so it holds until the operator acts. */
let pinned = recall<number>(current.entry, SCROLL);

export function usePlace(): Shown {
  const [place, setPlace] = useState(current);
  show = setPlace;
  return place;
}

/** Changes the address without a new entry in the history. */
export function replaceHash(hash: string): void {
  history.replaceState(history.state, "", hash);
  current = { ...current, hash: location.hash };
  show?.(current);
}

/** The filters of jobs are typed text too, although they stand in the address. */
export function forgetPlaces(): void {
  memories.clear();
  store("places", undefined);
  if (location.hash.startsWith("#jobs?")) replaceHash(location.hash.replace(FILTERS, ""));
}

/** Like `useState`, but Back and a reload restore the value. A new entry of the history begins with the present one. */
export function useRemembered<Value>(name: string, initial: Value): [Value, (value: Value) => void] {
  const { entry } = useContext(Place);
  const [, redraw] = useState({});
  const state = useRef({ entry: "", value: initial }).current;
  if (state.entry !== entry) Object.assign(state, { entry, value: recall(entry, name) ?? state.value });
  const { value } = state;
  useLayoutEffect(() => remember(entry, name, value), [entry, name, value]);
  const setValue = (next: Value): void => {
    state.value = next;
    redraw({});
  };
  return [value, setValue];
}

function arrive(): Shown {
  if (typeof history.state !== "string") history.replaceState(randomName(), "");
  return { hash: location.hash, entry: history.state };
}

function recall<Value>(entry: string, name: string): Value | undefined {
  return memories.get(entry)?.[name] as Value | undefined;
}

function remember(entry: string, name: string, value: unknown): void {
  const values = { ...memories.get(entry), [name]: value };
  memories.delete(entry);
  if (memories.set(entry, values).size > MAX_ENTRIES) memories.delete(memories.keys().next().value!);
}

function leave(): void {
  remember(current.entry, SCROLL, pinned ?? scrollY);
}

function unpin(): void {
  pinned = undefined;
}

history.scrollRestoration = "manual";
addEventListener("popstate", () => {
  leave();
  current = arrive();
  pinned = recall(current.entry, SCROLL);
  show?.(current);
});
addEventListener("pagehide", () => {
  leave();
  store("places", JSON.stringify([...memories]));
});
new MutationObserver(() => pinned !== undefined && scrollTo(0, pinned)).observe(document.body, {
  childList: true,
  subtree: true,
  attributes: true,
});
for (const type of ["pointerdown", "keydown", "wheel"]) addEventListener(type, unpin, { passive: true });
// Dragging the scroll bar causes none of those events.
addEventListener("scroll", () => {
  const { scrollHeight, clientHeight } = document.documentElement;
  if (pinned !== undefined && Math.abs(scrollY - Math.min(pinned, scrollHeight - clientHeight)) > 2) unpin();
});
