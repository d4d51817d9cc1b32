// How many calls a second, with so many of them under way at any time.

export interface Rate {
  readonly what: string;
  readonly concurrent: number;
  readonly perSecond: number;
  /** Of one call, in milliseconds. */
  readonly medianMs: number;
  readonly p99Ms: number;
}

/** Runs `call` in so many loops: a second to warm up, then `seconds` that count. */
export async function measureRate(
  what: string,
  concurrent: number,
  seconds: number,
  call: (loop: number, round: number) => Promise<unknown>,
): Promise<Rate> {
  const countsFrom = performance.now() + 1_000;
  const until = countsFrom + seconds * 1_000;
  const times: number[] = [];
  const loop = async (index: number): Promise<void> => {
    for (let round = 0; performance.now() < until; round++) {
      const startedAt = performance.now();
      await call(index, round);
      const endedAt = performance.now();
      if (startedAt >= countsFrom && endedAt < until) times.push(endedAt - startedAt);
    }
  };
  await Promise.all(Array.from({ length: concurrent }, (_, index) => loop(index)));
  times.sort((a, b) => a - b);
  return {
    what,
    concurrent,
    perSecond: Math.round(times.length / seconds),
    medianMs: quantile(times, 0.5),
    p99Ms: quantile(times, 0.99),
  };
}

/** Of a sorted list. */
export function quantile(sorted: readonly number[], share: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? Number.NaN;
}

export function median(values: readonly number[]): number {
  return quantile(
    values.toSorted((a, b) => a - b),
    0.5,
  );
}

/** Odd rounds run backwards, so that a steady drift of the machine's speed favours no side. */
export const inTurn = <Side>(sides: readonly Side[], round: number): readonly Side[] =>
  round % 2 === 0 ? sides : sides.toReversed();

export const shown = (value: number): string =>
  value < 100 ? value.toPrecision(3) : Math.round(value).toLocaleString("en");

/**
 * One cell for each side, from its figure in each round. The brackets have the median of the rounds' ratios, which is
 * above 1 if the first side is better.
 */
export function cells(figures: readonly (readonly number[])[], better: "more" | "less"): string[] {
  return figures.map((own, side) => {
    if (own.length === 0) return "";
    const ratio = median(own.map((figure, round) => (figures[0]![round]! / figure) ** (better === "more" ? 1 : -1)));
    const brackets = ` (${ratio < 10 ? ratio.toPrecision(2) : Math.round(ratio)} ×)`;
    return shown(median(own)) + (side === 0 ? "" : brackets);
  });
}
