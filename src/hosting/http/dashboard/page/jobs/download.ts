/**
 * Saves a large value as a file. It could be too long for the page to show.
 * @module
 */
import { useState } from "preact/hooks";
import { fromJson, toJson } from "../../../../../kernel/client/http/json.ts";
import { fetchParts } from "../../../../../services/jobs/client/parts.ts";
import type { PartRef, Parts } from "../../../../../services/jobs/machine/part-calls.ts";
import { call } from "../api-client.ts";
import { bytes } from "../format.ts";
import { button, el, notice, type View } from "../html.ts";

interface Props {
  readonly queue: string;
  readonly parts: Parts;
  /** Of the file, without its ending. */
  readonly name: string;
}

export function Download(props: Props): View {
  const [state, setState] = useState<"ready" | "loading" | Error>("ready");
  const start = (): void => {
    setState("loading");
    save(props).then(() => setState("ready"), setState);
  };
  const options = { disabled: state === "loading", "aria-label": `Download ${props.name} as JSON` };
  return [
    el("p", `${bytes(props.parts.bytes)} `, button("Download as JSON", start, options)),
    typeof state === "object" && notice("bad", state.message),
  ];
}

async function save({ queue, parts, name }: Props): Promise<void> {
  const value = await fetchParts(async (_, ref) => fromJson((await call("part", ref as PartRef)).part), queue, parts);
  const href = URL.createObjectURL(new Blob([JSON.stringify(toJson(value))], { type: "application/json" }));
  Object.assign(document.createElement("a"), { href, download: `${name}.json` }).click();
  URL.revokeObjectURL(href);
}
