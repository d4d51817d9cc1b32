/**
 * Recognises an HTTP path with a segment `.` or `..`, which a node refuses. A URL parser resolves such segments, so the
 * key `users/../admin` would address the key `admin`. The transport checks before it parses a URL, and the routes check
 * again for servers that pass the URL on unparsed.
 * @module
 */

export const DOT_SEGMENT: RegExp = /^[^?]*\/(?:\.|%2e){1,2}(?:[/?]|$)/i;
export const HAS_DOT_SEGMENT: string =
  'a path cannot have the segment "." or "..": pass such a name as ?key= or ?name=';
