/**
 * The rate limit of a queue or a group, as a sliding window. Starts that are close in time are recorded together under
 * the date of the last, so the record is short and errs only towards fewer starts.
 * @module
 */
import type { Settings } from "../state/rows.ts";

export interface RateWindow extends Pick<Settings, "starts"> {
  readonly limits: Pick<Settings["limits"], "rate">;
}

const BUCKETS_PER_WINDOW = 16;

/** How many more attempts the rate lets start. */
export function startsWithinRate(settings: RateWindow, date: number): number {
  const { rate } = settings.limits;
  return rate ? rate.limit - sumOf(recentStarts(settings, date)) : Infinity;
}

/** When the next attempt may start, if the recorded starts have used up the rate. */
export function throttledUntil({ limits: { rate }, starts }: RateWindow): number | undefined {
  return rate && sumOf(starts) >= rate.limit ? starts[0]![0] + rate.perMs : undefined;
}

export function recentStarts({ limits: { rate }, starts }: RateWindow, date: number): Settings["starts"] {
  return rate ? starts.filter(([at]) => at + rate.perMs > date) : [];
}

export function withStarts<Limited extends RateWindow>(
  settings: Limited,
  date: number,
  count: number,
  mayGrow: boolean = true,
): Limited {
  const starts = recentStarts(settings, date);
  const bucketOf = (at: number): number => Math.floor(at / (settings.limits.rate!.perMs / BUCKETS_PER_WINDOW));
  const [lastAt, lastCount] = starts.at(-1) ?? [-Infinity, 0];
  // The date may have stepped back, or the window may have been widened.
  const joinsLast = bucketOf(date) <= bucketOf(lastAt) || starts.length > (mayGrow ? BUCKETS_PER_WINDOW : 0);
  if (joinsLast) return { ...settings, starts: starts.with(-1, [Math.max(date, lastAt), lastCount + count]) };
  return { ...settings, starts: [...starts, [date, count]] };
}

function sumOf(starts: Settings["starts"]): number {
  return starts.reduce((sum, [, count]) => sum + count, 0);
}
