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
const INVISIBLE = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/u;
/** The joiners that change what is drawn: in Persian words, after an Indic virama, and between emoji. */
const JOINERS = [
  /(?<=\p{scx=Arabic})\u200c(?=\p{sc=Arabic})/u,
  /(?<=[\u094d\u09cd\u0a4d\u0acd\u0b4d\u0bcd\u0c4d\u0ccd\u0d4d\u0dca])(?:\u200c|\u200d)/u,
  /(?<=[\p{ExtPict}\p{EMod}]\ufe0f?)\u200d(?=\p{ExtPict})/u,
]
  .map(({ source }) => source)
  .join("|");
/** Spaces cannot be seen at either end of a name. */
const HIDDEN = new RegExp(`((?:(?!${JOINERS})${INVISIBLE.source})+|^\\p{Zs}+|(?<!\\p{Zs})\\p{Zs}+$)`, "u");
/** The same for the beginning of a name, whose end is none. */
const HIDDEN_IN_HEAD = new RegExp(`((?:(?!${JOINERS})${INVISIBLE.source})+|^\\p{Zs}+)`, "u");
const HIDDEN_IN_BLOCK = new RegExp(`((?:(?![\\n\\t]|${JOINERS})${INVISIBLE.source})+)`, "u");
const ESCAPES: Readonly<Record<string, string>> = { " ": "␣", "\n": "\\n", "\r": "\\r", "\t": "\\t" };

function visible(text: string, hidden: RegExp): View {
  const escaped = (one: string): string => ESCAPES[one] ?? `\\u{${one.codePointAt(0)!.toString(16)}}`;
  const parts = text
    .split(hidden)
    .map((part, at) => (at % 2 ? el("span.escape", [...part].map(escaped).join("")) : part));
  return el("bdi", text === "" ? el("span.escape", "(empty)") : parts);
}

/** A user's text on one line, cut to `maxLength` characters. */
export function userText(text: string, maxLength = 200): View {
  return visible(cut(text, maxLength), HIDDEN);
}

function cut(text: string, maxLength: number): string {
  return text.length > maxLength ? `${text.slice(0, maxLength).replace(/\p{Cs}$/u, "")}…` : text;
}

/** A name in a table. A narrow column cuts out its middle, because names often differ only at the end. */
export function userName(name: string, maxLength = 200): View {
  const tail = name.length > 16 ? /[!-~]{1,10}$/.exec(name.slice(-10))?.[0] : undefined;
  if (tail === undefined) return userText(name, maxLength);
  const head = visible(cut(name.slice(0, -tail.length), maxLength), HIDDEN_IN_HEAD);
  return [elWith("span.head", { style: { "--tail": `${tail.length}ch` } }, head), tail];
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

/** A disabled button keeps the keyboard's focus, which it would lose with the attribute `disabled`. */
export function button(
  label: string,
  onClick: (event: Event) => void,
  { disabled, ...props }: Record<string, unknown> = {},
): View {
  return elWith(
    "button",
    { type: "button", onClick: disabled ? undefined : onClick, "aria-disabled": disabled, ...props },
    label,
  );
}

export function checkbox(label: string, checked: boolean, set: (checked: boolean) => void): View {
  return el("label", elWith("input", { type: "checkbox", checked, onChange: () => set(!checked) }), label);
}

export const NONE = "–";
