/**
 * Warns about misspelled options. The Web Locks standard requires `request` to ignore unknown options, so without a
 * warning `{ timeout: 200 }` would silently wait forever.
 * @module
 */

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
    const meant = known.find((option) => resembles(given, option));
    if (meant !== undefined)
      console.warn(
        `viewstamp: ${method}() ignores the unknown option ${JSON.stringify(given)}. Did you mean "${meant}"?`,
      );
  }
}

/** Matches another case or unit (`timeout_seconds`), a longer form (`abortSignal`) and typing errors (`singal`). */
function resembles(given: string, option: string): boolean {
  const text = given.toLowerCase().replace(/[^a-z0-9]/g, "");
  const stem = option.replace(/Ms$/, "").toLowerCase();
  if (stem.length > 5 && text.includes(stem)) return true;
  const edits = stem.length > 6 ? 2 : 1;
  return isWithin(edits, text, stem) || isWithin(edits, text, option.toLowerCase());
}

/** Whether at most `edits` insertions, deletions, replacements or swaps of neighbours turn `a` into `b`. */
function isWithin(edits: number, a: string, b: string): boolean {
  if (a === b) return true;
  if (edits === 0) return false;
  let same = 0;
  while (a[same] === b[same]) same++;
  const after = (skipA: number, skipB: number): boolean =>
    isWithin(edits - 1, a.slice(same + skipA), b.slice(same + skipB));
  const isSwap = a[same] === b[same + 1] && a[same + 1] === b[same];
  return after(1, 1) || after(1, 0) || after(0, 1) || (isSwap && after(2, 2));
}
