/**
 * The end of a job's stream, as it grows.
 * @module
 */
import { useLayoutEffect, useRef } from "preact/hooks";
import type { JobRef } from "../../../../../services/jobs/machine/calls.ts";
import type { StreamText, StreamTexts } from "../../api.ts";
import { call, usePoll } from "../api-client.ts";
import { count } from "../format.ts";
import { el, elWith, notice, panel, userBlock, userText, type View } from "../html.ts";

/** Older texts give way beyond either of these. */
const MAX_CHARACTERS = 200_000;
const MAX_TEXTS = 5000;

export function StreamPanel({ queue, id }: JobRef): View {
  const known = useRef<Omit<StreamTexts, "keep">>({ texts: [], position: undefined, hasMore: false });
  const { data: texts = [], error } = usePoll("listing", 0, async (isWanted) => {
    do {
      const { keep, texts, ...rest } = await call("stream", { queue, id, after: known.current.position });
      known.current = { ...rest, texts: newestOf([...known.current.texts.filter(({ end }) => end <= keep), ...texts]) };
    } while (known.current.hasMore && isWanted());
    return known.current.texts;
  });
  const box = useRef<HTMLElement>(null);
  const isAtEnd = useRef(true);
  useLayoutEffect(() => {
    if (isAtEnd.current) box.current?.scrollTo(0, box.current.scrollHeight);
  });
  const onScroll = (): void => {
    const { scrollTop, clientHeight, scrollHeight } = box.current!;
    isAtEnd.current = scrollTop + clientHeight >= scrollHeight - 2;
  };
  if (texts.length === 0) return null;
  const [from, total] = [texts[0]!.end - texts[0]!.size, texts.at(-1)!.end];
  return panel(
    "Stream",
    `${from > 0 ? `the last ${count(total - from)} of ` : ""}${count(total)} ${total === 1 ? "value" : "values"}`,
    error && error.code !== "Unreachable" && notice("bad", error.message),
    elWith(
      "div.body.blocks.stream",
      { ref: box, onScroll, tabIndex: 0 },
      runsOf(texts).map(({ step, text }) => [el("h3", userText(step)), userBlock(text)]),
    ),
  );
}

function newestOf(texts: readonly StreamText[]): StreamText[] {
  let characters = 0;
  const last = texts.findLastIndex(({ text }) => (characters += text.length) > MAX_CHARACTERS);
  return texts.slice(Math.max(0, last, texts.length - MAX_TEXTS));
}

/** Joins the neighbouring texts of a step. */
function runsOf(texts: readonly StreamText[]): { readonly step: string; text: string }[] {
  const runs: { readonly step: string; text: string }[] = [];
  for (const { step, text } of texts) {
    if (runs.at(-1)?.step === step) runs.at(-1)!.text += text;
    else runs.push({ step, text });
  }
  return runs;
}
