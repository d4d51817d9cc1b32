/**
 * Locates a syntax error in JSON. The engines' messages often lack the position, and Bun's always do.
 * @module
 */
import { type ParseOptions, visit } from "jsonc-parser";

/** The line of the first token that is out of place, or of the last token if the text ends too early. */
export function lineOfSyntaxError(
  json: string,
  options: ParseOptions = { disallowComments: true },
): number | undefined {
  let first: number | undefined;
  visit(json.trimEnd(), { onError: (_error, _offset, _length, line) => (first ??= line + 1) }, options);
  return first;
}
