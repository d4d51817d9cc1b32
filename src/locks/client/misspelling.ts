/**
 * Warns about misspelled options. The Web Locks standard requires `request` to ignore unknown options, so without a
 * warning `{ timeout: 200 }` would silently wait forever.
 * @module
 */
import { nearest } from "../../util/spelling.ts";

/** Bounds the memory used when option names are generated. */
const MAX_REMEMBERED = 1000;
const MAX_OPTION_LENGTH = 32;

/** Each unknown option is examined once for each method. */
const examined: Set<string> = new Set();

/** Warns on the console, once for each misspelling, about options that resemble one of `known`. */
export function warnOfMisspellings(options: unknown, known: readonly string[], method: string): void {
  if (typeof options !== "object" || options === null) return;
  for (const given of Object.keys(options)) {
    if (known.includes(given) || given.length > MAX_OPTION_LENGTH) continue;
    const key = `${method} ${given}`;
    if (examined.has(key) || examined.size >= MAX_REMEMBERED) continue;
    examined.add(key);
    const meant = nearest(known, given);
    if (meant !== undefined)
      console.warn(
        `viewstamp: ${method}() ignores the unknown option ${JSON.stringify(given)}. Did you mean "${meant}"?`,
      );
  }
}
