/**
 * Builds elements. Every string becomes a text node; the page never parses markup.
 * @module
 */
import { type ComponentChild, type ComponentChildren, h } from "preact";

export type View = ComponentChild;

/** `el("td.number.dim", …)` is a `td` with two classes. */
export function el(selector: string, ...children: ComponentChildren[]): View {
  return elWith(selector, {}, ...children);
}

export function elWith(selector: string, props: Record<string, unknown>, ...children: ComponentChildren[]): View {
  const [tag = "", ...classes] = selector.split(".");
  return h(tag, { class: classes.join(" ") || undefined, ...props }, ...children);
}

/**
 * Control characters, direction marks, invisible characters and unpaired surrogates, with which one name could imitate
 * another.
 */
const HIDDEN = /([\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]+)/u;
const HIDDEN_IN_BLOCK = /((?:(?![\n\t])[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}])+)/u;
const ESCAPES: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

function visible(text: string, hidden: RegExp): View {
  const escaped = (one: string): string => ESCAPES[one] ?? `\\u{${one.codePointAt(0)!.toString(16)}}`;
  const parts = text
    .split(hidden)
    .map((part, at) => (at % 2 ? el("span.escape", [...part].map(escaped).join("")) : part));
  return el("bdi", text === "" ? el("span.escape", "(empty)") : parts);
}

/** A user's text on one line, cut to `maxLength` characters. */
export function userText(text: string, maxLength = 200): View {
  return visible(text.length > maxLength ? `${text.slice(0, maxLength).replace(/\p{Cs}$/u, "")}…` : text, HIDDEN);
}

/** A user's text in full, with its line breaks. */
export function userBlock(text: string): View {
  return elWith("pre", { tabIndex: 0 }, visible(text, HIDDEN_IN_BLOCK));
}

export type Tone = "good" | "warn" | "bad" | "plain" | "accent";

export function badge(tone: Tone, text: string, title?: string): View {
  return elWith(`span.badge.${tone}`, { title }, text);
}

export function notice(tone: Tone, ...children: ComponentChildren[]): View {
  return elWith(`div.notice.${tone}`, { role: tone === "bad" ? "alert" : "status" }, ...children);
}

export function panel(title: string, note: string, ...children: ComponentChildren[]): View {
  return elWith(
    "section.panel",
    { "aria-label": title },
    el("header", el("h2", title), el("span.dim", note)),
    ...children,
  );
}

export function button(label: string, onClick: () => void, props: Record<string, unknown> = {}): View {
  return elWith("button", { type: "button", onClick, ...props }, label);
}

export const NONE = "–";
