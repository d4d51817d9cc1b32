// The one limit for waiting in real time.

/** Only a hang takes so long. No test may pass or fail by a shorter limit, which a slow machine could miss. */
export const HANG_MS = 180_000;

/** A wait that takes minutes when all is well passes a longer `limitMs`. */
export async function within<Value>(
  what: string | (() => string),
  promise: Promise<Value>,
  limitMs: number = HANG_MS,
): Promise<Value> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const limit = new Promise<never>((_, reject) => {
    const describe = () => (typeof what === "string" ? what : what());
    timer = setTimeout(() => reject(new Error(`not within ${limitMs} ms: ${describe()}`)), limitMs);
  });
  try {
    return await Promise.race([promise, limit]);
  } finally {
    clearTimeout(timer);
  }
}
