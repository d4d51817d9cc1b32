import { within } from "./within.ts";

/** Polls in real time for a truthy result of `check`. The limit also ends a check that hangs. */
export async function until<Found>(
  what: string | (() => string),
  check: () => Found | Promise<Found>,
  limitMs?: number,
): Promise<NonNullable<Found>> {
  let isOver = false;
  const poll = async () => {
    // The interval grows with the wait, so that short waits end quickly and long ones add little load.
    for (let intervalMs = 1; !isOver; intervalMs = Math.min(1.2 * intervalMs, 100)) {
      const found = await check();
      if (found) return found;
      await new Promise((resolve) => setTimeout(resolve, intervalMs));
    }
    return undefined;
  };
  try {
    return (await within(what, poll(), limitMs))!;
  } finally {
    isOver = true;
  }
}
