/**
 * `If-Match` and `If-None-Match` (RFC 9110, section 13). A key's entity tag is its version, and version 0 means that
 * the key does not exist.
 * @module
 */
import { quoted } from "../../../kernel/auth/rights.ts";
import type { HttpRequest } from "../../../kernel/protocol/http.ts";
import { invalidInput } from "../errors.ts";

type Tags = "*" | readonly number[];

/** One member of the list: a quoted tag, or a version without quotes. */
const MEMBER = /(?:(?:W\/)?"([^"]*)"|(\d+))\s*(?:,[\s,]*|$)/y;
/**
 * A proxy that compresses a response marks its tag as weak (nginx, HAProxy) or appends the coding to it (Apache, Caddy,
 * Jetty).
 */
const VERSION = /^(\d{1,16})(?:[-;:]{1,2}(?:gzip|br|zstd|deflate))*$/;

export class Preconditions {
  readonly #match: Tags | undefined;
  readonly #noneMatch: Tags | undefined;

  /** @throws {ViewstampError} `InvalidInput` */
  constructor(request: HttpRequest) {
    this.#match = tagsOf(request, "If-Match");
    this.#noneMatch = tagsOf(request, "If-None-Match");
  }

  get isEmpty(): boolean {
    return this.#match === undefined && this.#noneMatch === undefined;
  }

  /** The version that satisfies the headers, if exactly one does. */
  get onlyVersion(): number | undefined {
    if (this.#match === undefined) return this.#noneMatch === "*" ? 0 : undefined;
    const versions = this.#match === "*" ? [] : this.#match.filter((one) => this.failedAt(one) === undefined);
    return versions.length === 1 ? versions[0] : undefined;
  }

  /** The first header that a key of this version does not satisfy. */
  failedAt(version: number): "If-Match" | "If-None-Match" | undefined {
    const isIn = (tags: Tags): boolean => (tags === "*" ? version !== 0 : tags.includes(version));
    if (this.#match !== undefined && !isIn(this.#match)) return "If-Match";
    return this.#noneMatch !== undefined && isIn(this.#noneMatch) ? "If-None-Match" : undefined;
  }
}

/**
 * A well-formed tag that is not a version matches nothing. A read ignores a malformed header, such as that of a poller
 * that has no tag yet. A write refuses it, because the write would otherwise be unconditional.
 */
function tagsOf({ headers, method }: HttpRequest, name: string): Tags | undefined {
  const text = headers.get(name);
  if (text === null || text === "*") return text ?? undefined;
  const versions: number[] = [];
  MEMBER.lastIndex = text.search(/[^\s,]|$/);
  do {
    const member = MEMBER.exec(text);
    if (member === null && (method === "GET" || method === "HEAD")) return undefined;
    if (member === null) throw invalidInput(`${name} must be * or a list of ETags such as "12", not ${quoted(text)}`);
    const version = Number(VERSION.exec(member[1] ?? member[2] ?? "")?.[1]);
    if (Number.isSafeInteger(version)) versions.push(version);
  } while (MEMBER.lastIndex < text.length);
  return versions;
}
