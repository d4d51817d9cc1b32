/**
 * Shows the beginning of a large value, and saves all of it as a file.
 * @module
 */
import { h } from "preact";
import { useMemo, useState } from "preact/hooks";
import { fromJson, toJson } from "../../../../../kernel/client/http/json.ts";
import { fetchParts } from "../../../../../services/jobs/client/parts.ts";
import type { JobRef } from "../../../../../services/jobs/machine/calls.ts";
import type { PartRef, Parts } from "../../../../../services/jobs/machine/part-calls.ts";
import { bytes, count, formattedJson } from "../format.ts";
import { button, el, notice, userBlock, type View } from "../html.ts";
import { type Polled, usePoll } from "../poll.ts";

/** A value can be decoded only as a whole, so a larger one is fetched only on request. */
const MAX_UNASKED_BYTES = 2 * 1024 * 1024;
const PREVIEW_LENGTH = 10_000;

interface Props extends JobRef {
  readonly parts: Parts;
  /** `data`, `result`, or the name of a step. */
  readonly name: string;
}

export function LargeValue(props: Props): View {
  const [isAsked, ask] = useState(false);
  if (isAsked || props.parts.bytes <= MAX_UNASKED_BYTES) return h(Fetched, { ...props, key: props.parts.id });
  return el(
    "p",
    `${bytes(props.parts.bytes)} `,
    button("Show", () => ask(true), { "aria-label": `Show ${props.name}` }),
  );
}

function Fetched({ queue, id, parts, name }: Props): View {
  const polled = usePoll("constant", parts, async (call) => {
    const value = await fetchParts(async (_, ref) => fromJson((await call("part", ref as PartRef)).part), queue, parts);
    return JSON.stringify(toJson(value));
  });
  const json = polled.data;
  const text = useMemo(() => json && (formattedJson(json) ?? json), [json]);
  if (json === undefined || text === undefined) return notLoaded(polled);
  const size = `${bytes(parts.bytes)}${text.length > PREVIEW_LENGTH ? `; the first ${count(PREVIEW_LENGTH)} characters` : ""} `;
  const label = { "aria-label": `Download ${name} as JSON` };
  return [
    userBlock(text.slice(0, PREVIEW_LENGTH).replace(/\p{Cs}$/u, "")),
    el(
      "p",
      size,
      button("Download as JSON", () => save(`${id}-${name}.json`, json), label),
    ),
  ];
}

export function notLoaded({ error }: Polled<unknown>): View {
  return error
    ? notice("bad", `This is not loaded yet: ${error.message}. The page keeps trying.`)
    : el("p", "Loading…");
}

function save(fileName: string, json: string): void {
  const href = URL.createObjectURL(new Blob([json], { type: "application/json" }));
  Object.assign(document.createElement("a"), { href, download: fileName }).click();
  URL.revokeObjectURL(href);
}
