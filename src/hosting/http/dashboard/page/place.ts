/**
 * The operator's place: the page's address, and what was typed, chosen and scrolled to in each entry of the history.
 * A page cannot erase its other entries when a sign-in ends. So an entry's state holds only names, and an entry of an
 * ended sign-in loses all of its address but the tab before it is shown.
 * @module
 */
import { type Context, createContext } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import { randomName } from "./format.ts";
import { store, stored } from "./storage.ts";

/** As many as browsers keep. */
const MAX_ENTRIES = 50;
const SCROLL = "scroll position";

/** The `history.state` of an entry. */
interface Marks {
  readonly entry: string;
  /** The sign-in that has shown the entry. A link that is opened before a sign-in has none, and so stays whole. */
  readonly signIn: string | undefined;
}

interface Shown {
  readonly hash: string;
  readonly entry: string;
}

/** The place that is being shown. It follows the browser's a moment later. */
export const Place: Context<Shown> = createContext({ hash: "", entry: "" });

const memories = new Map<string, Record<string, unknown>>(JSON.parse(stored("places") ?? "[]"));
/** A random name, from the first answer to a credential until the sign-in ends. */
let signIn = stored("sign-in");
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

/** From now on, the entries that are shown belong to this sign-in. */
export function claimPlaces(): void {
  if (signIn === undefined) store("sign-in", (signIn = randomName()));
  markEntry();
}

export function forgetPlaces(): void {
  signIn = undefined;
  store("sign-in", undefined);
  memories.clear();
  store("places", undefined);
  current = arrive();
  show?.(current);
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
  const marks: Partial<Marks> = history.state ?? {};
  const hasEnded = marks.signIn !== undefined && marks.signIn !== signIn;
  if (hasEnded || marks.entry === undefined) {
    const address = hasEnded ? `#${/^#([a-z]+)(\?|$)/.exec(location.hash)?.[1] ?? ""}` : undefined;
    history.replaceState({ entry: randomName(), signIn: undefined } satisfies Marks, "", address);
  }
  return { hash: location.hash, entry: history.state.entry };
}

function markEntry(): void {
  if (history.state?.entry === current.entry && history.state.signIn !== signIn)
    history.replaceState({ entry: current.entry, signIn } satisfies Marks, "");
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
  markEntry();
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
