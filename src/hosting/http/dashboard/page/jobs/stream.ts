/**
 * The end of a job's stream, as it grows.
 * @module
 */
import { useLayoutEffect, useRef } from "preact/hooks";
import type { JobRef } from "../../../../../services/jobs/machine/calls.ts";
import type { StreamText, StreamTexts } from "../../api.ts";
import { count } from "../format.ts";
import { el, elWith, panel, userBlock, userText, type View } from "../html.ts";
import { failureOf, usePoll } from "../poll.ts";

/** Older texts give way beyond either of these. */
const MAX_CHARACTERS = 200_000;
const MAX_TEXTS = 5000;

export function StreamPanel({ queue, id }: JobRef): View {
  const known = useRef<Omit<StreamTexts, "keep">>({ texts: [], position: undefined, hasMore: false });
  const box = useRef<HTMLElement>(null);
  const isAtEnd = useRef(true);
  const isBeingRead = (): boolean => !isAtEnd.current || hasSelection(box.current);
  const { data, error } = usePoll("listing", 0, async (call, isWanted) => {
    do {
      const { keep, texts, ...rest } = await call("stream", { queue, id, after: known.current.position });
      const all = [...known.current.texts.filter(({ end }) => end <= keep), ...texts];
      const newest = newestOf(all);
      // Dropping the oldest texts would move the others, so the new ones wait.
      if (newest.length < all.length && isBeingRead()) return { texts: known.current.texts, isPaused: true };
      known.current = { ...rest, texts: newest };
    } while (known.current.hasMore && isWanted());
    return { texts: known.current.texts, isPaused: false };
  });
  const { texts = [], isPaused } = data ?? {};
  useLayoutEffect(() => {
    if (!isBeingRead()) box.current?.scrollTo(0, box.current.scrollHeight);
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
    failureOf({ data, error }),
    elWith(
      "div.body.blocks.stream",
      { ref: box, onScroll, tabIndex: 0 },
      runsOf(texts).map(({ step, text }) => [el("h3", userText(step)), userBlock(text)]),
    ),
    isPaused && el("p.toolbar.dim", "More follows once you clear the selection and scroll to the end."),
  );
}

function hasSelection(box: HTMLElement | null): boolean {
  const selection = getSelection()!;
  return box !== null && !selection.isCollapsed && selection.containsNode(box, true);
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
