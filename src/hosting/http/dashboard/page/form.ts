/**
 * The fields of a dialog. What is typed stays a draft until the dialog is closed, and the node checks it.
 * @module
 */
import type { CallError } from "./api-client.ts";
import { draftOf, keepDraft } from "./drafts.ts";
import { itemsIn, listText, randomName } from "./format.ts";
import { el, elWith, type View } from "./html.ts";

/** `path` is the option's name, with dots for nested ones. The default kind is a number, and a list gives choices. */
export type Field = readonly [
  path: string,
  label: string,
  kind?: "text" | "list" | "json" | readonly (string | boolean)[],
];
export type Options = Record<string, unknown>;

export interface Form {
  readonly view: View;
  /** The options whose fields are not empty. */
  read(): Options;
  /** The options that differ from the initial ones, with `null` for an emptied one. */
  edits(): Options;
  hasTyped(): boolean;
  /** A random name that stays the same while the fields do, also across a reload. */
  request(): string;
  explain(error: CallError): string;
  discard(): void;
}

/** `name` identifies the draft. */
export function formOf(name: readonly string[], fields: readonly Field[], initial: object = {}): Form {
  const draft = JSON.stringify(name);
  const valueAt = (path: string): unknown => path.split(".").reduce((value, part) => Object(value)[part], initial);
  const untouched = Object.fromEntries(fields.map(([path]) => [path, textOf(valueAt(path))]));
  let typed = draftOf<Record<string, string>>(draft);
  const controls = fields.map((field) => {
    const [path, label, kind] = field;
    const onInput = ({ target }: Event): void => {
      typed = { ...typed, [path]: (target as HTMLInputElement).value };
      keepDraft(draft, typed);
    };
    return el(
      kind === "json" ? "label.field.wide" : "label.field",
      label,
      controlOf(field, typed?.[path] ?? untouched[path]!, onInput),
    );
  });
  const read = (): Options => optionsOf(fields, { ...untouched, ...typed });
  return {
    view: el("div.fields", controls),
    read,
    edits() {
      const [before, after] = [optionsOf(fields, untouched), read()];
      const changed = Object.keys({ ...before, ...after }).filter(
        (option) => JSON.stringify(before[option]) !== JSON.stringify(after[option]),
      );
      return Object.fromEntries(changed.map((option) => [option, after[option] ?? null]));
    },
    hasTyped: () => Object.entries(typed ?? {}).some(([path, text]) => text !== untouched[path]),
    request() {
      const input = JSON.stringify(read());
      const last = draftOf<{ input: string; id: string }>(`${draft} sent`);
      const id = last?.input === input ? last.id : `ui-${randomName()}`;
      keepDraft(`${draft} sent`, { input, id });
      return id;
    },
    explain({ code, message, field }) {
      const labels = new Map(fields.map(([path, label]) => [path, `"${label}"`]));
      if (field !== undefined) return (labels.get(field) ?? field) + message.slice(field.length);
      // A rule about several options names them, as in "give either cron or everyMs".
      return code === "InvalidInput"
        ? message.replace(/(?<![\w"])[a-z]+[A-Z]\w+/g, (word) => labels.get(word) ?? word)
        : message;
    },
    discard() {
      keepDraft(draft, undefined);
      keepDraft(`${draft} sent`, undefined);
    },
  };
}

function textOf(value: unknown): string {
  return Array.isArray(value) ? listText(value) : String(value ?? "");
}

function controlOf([, label, kind]: Field, text: string, onInput: (event: Event) => void): View {
  const props = { "aria-label": label, spellcheck: false, onInput };
  if (typeof kind !== "object")
    return elWith(kind === "json" ? "textarea" : "input", {
      ...props,
      defaultValue: text,
      ...(kind === "json" && { rows: 4 }),
    });
  const options = ["", ...kind.map(String)].map((value) =>
    elWith("option", { value, defaultSelected: value === text }, value),
  );
  return elWith("select", props, options);
}

function optionsOf(fields: readonly Field[], texts: Readonly<Record<string, string>>): Options {
  const options: Options = {};
  for (const [path, , kind] of fields) {
    const text = texts[path]!;
    if (text.trim() !== "") setAt(options, path.split("."), optionOf(kind, text));
  }
  return options;
}

function optionOf(kind: Field[2], text: string): unknown {
  if (typeof kind === "object") return kind.find((choice) => String(choice) === text);
  if (kind === "list") return itemsIn(text);
  // A mistyped number is sent as text and refused. `NaN` would arrive as `null`, which removes a limit.
  return kind === undefined && /^\s*-?(\d{1,16}|\d{0,16}\.\d+)\s*$/.test(text) ? Number(text) : text;
}

function setAt(options: Options, [name = "", ...rest]: readonly string[], value: unknown): Options {
  options[name] = rest.length === 0 ? value : setAt((options[name] ?? {}) as Options, rest, value);
  return options;
}
