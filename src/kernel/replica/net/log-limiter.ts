/**
 * Limits how often a node logs the same warning, so that callers that are not authenticated, or that retry every
 * second, cannot flood its output.
 * @module
 */

const WINDOW_MS = 60_000;
/** Bounds the different texts per window. Texts quote what callers send, so there can be any number of them. */
const MAX_TEXTS = 100;

/** Admits each text once a minute, and at most 100 different texts a minute. */
export class LogLimiter {
  /** Oldest first. */
  readonly #logged: Map<string, { readonly at: number; repeats: number }> = new Map();

  /** Returns the text to log, with the number of suppressed repeats, or `undefined` to log nothing. */
  admit(text: string, now: number): string | undefined {
    const before = this.#logged.get(text);
    if (before !== undefined && now - before.at < WINDOW_MS) {
      before.repeats++;
      return undefined;
    }
    this.#logged.delete(text);
    const [oldest] = this.#logged;
    if (oldest !== undefined && this.#logged.size >= MAX_TEXTS) {
      if (now - oldest[1].at < WINDOW_MS) return undefined;
      this.#logged.delete(oldest[0]);
    }
    this.#logged.set(text, { at: now, repeats: 0 });
    return before?.repeats ? `${text} (${before.repeats} times since this was last logged)` : text;
  }
}
