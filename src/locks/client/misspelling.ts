/**
 * Warns about arguments that the Web Locks standard requires us to accept. Without a warning `{ timeout: 200 }` would
 * silently wait forever, and `["a", "b"]` would lock neither name.
 * @module
 */
import { nearest } from "../../util/spelling.ts";
import { quoted } from "./errors.ts";

/** Bounds the memory used when option names are generated. */
const MAX_REMEMBERED = 1000;
const MAX_OPTION_LENGTH = 32;

/** Each unknown option is examined once for each method. */
const examined: Set<string> = new Set();
const warnedNames: Set<"array" | "textless"> = new Set();

/**
 * Warns on the console, once for each unknown option. `query` takes no argument in the standard, so it may be passed
 * anything, and warns only about an option that resembles one of `known`.
 */
export function warnOfMisspellings(options: unknown, known: readonly string[], method: "request" | "query"): void {
  if (typeof options !== "object" || options === null) return;
  for (const given of Object.keys(options)) {
    if (known.includes(given) || given.length > MAX_OPTION_LENGTH) continue;
    const key = `${method} ${given}`;
    if (examined.has(key) || examined.size >= MAX_REMEMBERED) continue;
    examined.add(key);
    const meant = nearest(known, given);
    if (meant === undefined && method === "query") continue;
    const advice = meant === undefined ? `Its options are ${known.join(", ")}` : `Did you mean "${meant}"?`;
    console.warn(`viewstamp: ${method}() ignores the unknown option ${quoted(given)}. ${advice}`);
  }
}

/** Warns once about an array, and once about a value with no text of its own. `text` is what `name` converts to. */
export function warnOfConvertedName(name: unknown, text: string): void {
  const isTextless = name === undefined || name === null || /^\[object .*\]$/.test(text);
  const kind = Array.isArray(name) ? "array" : isTextless ? "textless" : undefined;
  if (kind === undefined || warnedNames.has(kind)) return;
  warnedNames.add(kind);
  console.warn(
    kind === "array"
      ? `viewstamp: an array was given as a lock name, so it names the one lock ${quoted(text)}. To take several ` +
          "locks, call acquireAll(names) or requestAll(names, callback). For one lock, pass a string"
      : `viewstamp: a lock name has no text of its own, so it names the lock ${quoted(text)}, as all such values do. ` +
          'Pass a string, as in request("invoice/" + invoice.id, callback), and await a promise first',
  );
}
