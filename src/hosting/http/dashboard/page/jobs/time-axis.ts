/**
 * An axis on which a step of milliseconds stays visible beside a wait of days.
 * @module
 */

/** Stretches well under this length keep their proportions. */
const LINEAR_MS = 10;

/**
 * Maps each of the times to a position from 0 to 1. The stretch between two neighbouring times is as wide as the
 * logarithm of its length, so bars keep their order and their overlaps.
 */
export function timeAxis(times: readonly number[]): (time: number) => number {
  const sorted = [...times].sort((a, b) => a - b);
  const positions = new Map<number, number>();
  let width = 0;
  for (const [index, time] of sorted.entries()) {
    width += Math.log1p((time - (sorted[index - 1] ?? time)) / LINEAR_MS);
    positions.set(time, width);
  }
  return (time) => positions.get(time)! / (width || 1);
}
