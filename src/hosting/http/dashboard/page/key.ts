/**
 * One key: its value, and editing and deleting it. A change applies only to the version that the operator saw.
 * @module
 */
import { h } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { KeyDetail, KeyRow, KeyWrite } from "../api.ts";
import { Confirm, submitOnControlEnter } from "./confirm.ts";
import { draftOf, keepDraft } from "./drafts.ts";
import { bytes, duration, formattedJson, hexDump, plural } from "./format.ts";
import { button, checkbox, el, elWith, notice, userBlock, type View } from "./html.ts";
import { breadcrumbs } from "./key-links.ts";
import { usePoll } from "./poll.ts";
import { send } from "./send.ts";

interface Draft {
  /** The key as it was when the editor opened. */
  readonly base: Pick<KeyDetail, "key" | "version" | "value">;
  readonly text: string;
}

export function sizeOf({ isText, length }: KeyRow): string {
  return isText ? plural(length, "char") : bytes(length);
}

export function hasDraft(key: string): boolean {
  return draftOf(`key ${key}`) !== undefined;
}

export function KeyPanel({ name }: { readonly name: string }): View {
  const [changes, setChanges] = useState(0);
  const [draft, showDraft] = useState(draftOf<Draft>(`key ${name}`));
  const setDraft = (next: Draft | undefined): void => {
    keepDraft(`key ${name}`, next?.text === next?.base.value ? undefined : next);
    showDraft(next);
  };
  // A draft may be from a credential with more rights, so it is shown only once this one has read the key.
  const isReadable = useRef(false);
  const [write, setWrite] = useState<KeyWrite | undefined>(undefined);
  const { data, error } = usePoll("listing", [name, changes], (call) => call("key", { key: name }));
  isReadable.current ||= data !== undefined;
  const onClose = (isChanged: boolean): void => {
    setWrite(undefined);
    if (!isChanged) return;
    setDraft(undefined);
    setChanges(changes + 1);
  };
  const content = (): View => {
    if (draft !== undefined && isReadable.current) return h(Editor, { draft, current: data, setDraft, setWrite });
    if (!data) return !error && el("p.dim", data === null ? "This key does not exist." : "Loading…");
    const onEdit = (): void => setDraft({ base: data, text: data.value });
    return h(Value, { data, onEdit, onDelete: () => setWrite({ key: name, version: data.version }) });
  };
  return [
    el(
      "section.panel",
      el("div.toolbar", breadcrumbs(name)),
      el("div.body", el("h3", "Key"), userBlock(name), error && notice("bad", error.message), content()),
    ),
    write && confirmation(write, onClose),
  ];
}

interface ValueProps {
  readonly data: KeyDetail;
  readonly onEdit: () => void;
  readonly onDelete: () => void;
}

function Value({ data, onEdit, onDelete }: ValueProps): View {
  const [isFormatted, setFormatted] = useState(true);
  const { isText, value, version, expiresInMs, isEphemeral, mayWrite } = data;
  const formatted = isText ? formattedJson(value) : undefined;
  const ends = [
    isEphemeral && "ephemeral: ends with its session",
    expiresInMs !== undefined && `expires in ${duration(expiresInMs)}`,
  ];
  const expiry = ends.filter(Boolean).join(" · ") || "no TTL";
  const noRight = mayWrite ? undefined : "Editing and deleting need the right to write the key.";
  // A text area would silently turn each carriage return into a line feed.
  const isEditable = isText && !value.includes("\r");
  const noEditor = noRight ?? (isEditable ? undefined : "To edit bytes or carriage returns, use viewstamp put.");
  return [
    el("h3", "Value ", el("span.dim", `version ${version} · ${sizeOf(data)} · ${expiry}`)),
    isText ? userBlock((isFormatted && formatted) || value) : elWith("pre.dump", { tabIndex: 0 }, hexDump(value)),
    el(
      "div.toolbar",
      button("Edit", onEdit, { disabled: noEditor !== undefined }),
      button("Delete…", onDelete, { disabled: !mayWrite }),
      formatted !== undefined && checkbox("Format JSON", isFormatted, setFormatted),
      noEditor && el("span.dim", noEditor),
    ),
  ];
}

interface EditorProps {
  readonly draft: Draft;
  readonly current: KeyDetail | null | undefined;
  readonly setDraft: (draft: Draft | undefined) => void;
  readonly setWrite: (write: KeyWrite) => void;
}

function Editor({ draft: { base, text }, current, setDraft, setWrite }: EditorProps): View {
  const area = useRef<HTMLTextAreaElement>(null);
  useLayoutEffect(() => area.current!.focus(), []);
  const onInput = (): void => setDraft({ base, text: area.current!.value });
  const onSubmit = (event: Event): void => {
    event.preventDefault();
    if (text !== base.value) setWrite({ key: base.key, version: base.version, value: text });
  };
  const isOutdated = current !== undefined && current?.version !== base.version;
  const breaksJson = formattedJson(base.value) !== undefined && formattedJson(text) === undefined;
  return elWith(
    "form.editor",
    { onSubmit, onKeyDown: submitOnControlEnter },
    el("h3", "Value ", el("span.dim", `editing version ${base.version}`)),
    elWith("textarea", { ref: area, "aria-label": "Value", rows: 12, spellcheck: false, value: text, onInput }),
    isOutdated && otherValue(current, text),
    breaksJson && notice("warn", "The stored value is a JSON object or array, but this text is not."),
    el(
      "div.toolbar",
      elWith("button.primary", { type: "submit", "aria-disabled": text === base.value }, "Save…"),
      button("Cancel", () => setDraft(undefined)),
    ),
  );
}

function otherValue(current: KeyDetail | null, text: string): View {
  if (current === null) return notice("warn", "The key has been deleted since you began.");
  const { isText, value, version } = current;
  if (isText && value === text) return notice("good", `The key has this text now, at version ${version}.`);
  return [
    notice("warn", "The key has changed since you began. Copy your text, cancel, and edit again."),
    el("h3", "Stored now ", el("span.dim", `version ${version}`)),
    userBlock(isText ? value : hexDump(value)),
  ];
}

function confirmation(write: KeyWrite, onClose: (isChanged: boolean) => void): View {
  const { key, version, value } = write;
  const effect = "The key keeps its TTL, and an ephemeral key its session.";
  return h(Confirm, {
    title: value === undefined ? "Delete this key?" : "Replace this key's value?",
    content: [
      userBlock(key),
      value !== undefined && [userBlock(value), el("p.dim", effect)],
      el("p", `This applies only if the key still has version ${version}. It cannot be undone.`),
    ],
    action: value === undefined ? "Delete key" : "Save value",
    async change() {
      const { isWritten, wasSo } = await send("write", write);
      if (value === undefined) return isWritten ? "Deleted the key." : wasSo && "The key had been deleted already.";
      return isWritten ? "Saved the value." : wasSo && "This value had been saved already.";
    },
    outdatedText: `The key no longer has version ${version}, so nothing was changed.`,
    onClose,
  });
}
