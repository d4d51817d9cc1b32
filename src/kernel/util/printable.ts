/**
 * Escapes control characters, so that users' text cannot control the terminal or forge log lines. The CLI applies this
 * to every line, and the library to its errors and warnings.
 * @module
 */

/** Control characters, line separators, marks that reorder text, and lone surrogates. */
const UNSAFE = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}\p{Cs}]/gu;

const short: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/**
 * The escapes are those of JSON, so a line of JSON still parses to the same value, and a second pass changes
 * nothing. The characters in `allowed` are not escaped.
 */
export function printable(text: string, allowed = ""): string {
  return text.replace(UNSAFE, (one) =>
    allowed.includes(one) ? one : (short[one] ?? `\\u${one.charCodeAt(0).toString(16).padStart(4, "0")}`),
  );
}
