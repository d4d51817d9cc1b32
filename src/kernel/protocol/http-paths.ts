/**
 * The rule against dot segments. A URL parser resolves them, so the key `users/../admin` would address the key `admin`.
 * The transport applies the rule before it parses a URL, and the routes apply it again for servers that pass the URL on
 * unparsed.
 * @module
 */

export const DOT_SEGMENT: RegExp = /^[^?]*\/(?:\.|%2e){1,2}(?:[/?]|$)/i;
export const HAS_DOT_SEGMENT: string =
  'a path cannot have the segment "." or "..": pass such a name as ?key= or ?name=';
