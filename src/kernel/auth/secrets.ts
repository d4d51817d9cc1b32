/**
 * Generates the cluster's shared secret, and parses the secrets that an operator configures. There can be several, so
 * that a secret can be rotated without downtime.
 * @module
 */
import type { ViewstampError } from "../protocol/errors.ts";
import { invalidOption } from "../protocol/option-checks.ts";

/** Valid secrets. The first one signs credentials. */
export type Secrets = readonly [string, ...string[]];

/** HS256 requires a key of at least 256 bits (RFC 7518, section 3.2). */
export const MIN_SECRET_LENGTH = 32;
/** A handshake carries one proof for each secret, and a wrong credential is tried against each. */
export const MAX_SECRETS = 8;

/** Matches a line that is not a secret: a comment in another syntax, a label ending in a colon, or `[section]`. */
const HEADING = /^(?:\/\/|\/\*|;|--|==|<!--|rem\s)|:$|^\[[^"']*\]$/i;
const UNDERLINE = /^[-=/*;_~]+$/;
/** Matches text that no secret generator prints: a space, a non-ASCII letter, a URL, or words joined by dashes. */
const PROSE = /[^!-~]|:\/\/|^[a-z]+(?:[-_.][a-z]+){2,}$/i;

/**
 * Returns a new random secret: 256 bits as 64 hexadecimal digits.
 *
 * @example
 * ```ts
 * const secret = generateSecret();
 * ```
 */
export function generateSecret(): string {
  return crypto.getRandomValues(new Uint8Array(32)).toHex();
}

/**
 * Reads a list of secrets, or a string that separates them by line breaks or commas. White space around a secret is not
 * part of it, and a line that begins with `#` is a comment: otherwise a long comment would be a valid secret.
 * Errors name `source` and never contain a secret.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function parseSecrets(given: unknown, source: string = "secret"): Secrets {
  const invalid = (problem: string): ViewstampError => invalidOption("secret", `${source} ${problem}`);
  const list: unknown = typeof given === "string" ? secretsIn(given, invalid) : given;
  if (!Array.isArray(list) || !list.every((one) => typeof one === "string"))
    throw invalid("must be a string or a list of strings");
  const [first, ...others] = list.map((one) => one.trim());
  if (first === undefined) throw invalid('is empty: generate a secret with "viewstamp secret"');
  const secrets: Secrets = [first, ...others];
  if (secrets.length > MAX_SECRETS)
    throw invalid(`lists ${secrets.length} secrets, and the limit is ${MAX_SECRETS}: remove those no longer in use`);
  for (const [index, { length }] of secrets.entries()) {
    if (length >= MIN_SECRET_LENGTH) continue;
    const which = secrets.length === 1 ? "it" : `secret ${index + 1} of ${secrets.length}`;
    throw invalid(
      `is too short: ${which} has ${length} characters and needs at least ${MIN_SECRET_LENGTH}; ` +
        'generate one with "viewstamp secret"',
    );
  }
  return secrets;
}

/** Like `parseSecrets`, for text from an environment variable or a file. Also refuses slips such as stray quotes. */
export function parseWrittenSecrets(text: string, source: string): Secrets {
  const secrets = parseSecrets(text, source);
  const mistake = secrets.map(mistakeInSecret).find(Boolean);
  if (mistake === undefined) return secrets;
  throw invalidOption("secret", `${source} ${mistake}. That changes the secret, so if nodes use it, rotate it first`);
}

/** Describes a slip, such as stray quotes, that would silently give this node a different secret from its peers. */
function mistakeInSecret(secret: string): string | undefined {
  if (/^["'[].*["'\]]$|^["'][\da-f]{64}$/.test(secret)) return "has quotes or brackets around a secret; remove them";
  if (/^(export )?\w*SECRET\s*[=:]/i.test(secret)) return "has a variable name before the secret; remove it";
  if (/\S{32}[\s;]+\S{32}/.test(secret)) return "has two secrets on one line; separate them with a comma";
  return /\S{32}\s+#/.test(secret) ? "has a comment after a secret; move it to its own line" : undefined;
}

function secretsIn(given: string, invalid: (problem: string) => Error): string[] {
  const lines = given
    .split(/\r\n?|\n/)
    .map((line, at) => ({ number: at + 1, text: line.trim() }))
    .filter(({ text }) => text !== "" && !text.startsWith("#"));
  // A passphrase that looks like a heading still counts if it is the only one.
  const hasOther = lines.some(({ text }) => !isHeading(text));
  const used = hasOther ? lines.filter(({ text }) => !isHeading(text)) : lines;
  return used.flatMap(({ number, text }) => {
    const secrets = text.split(",").filter((part) => part.trim() !== "");
    // A stray comment must not become a secret, because anyone who knows its text could issue credentials.
    if (used.length > 1 && secrets.some((one) => PROSE.test(one.trim())))
      throw invalid(
        `has text in line ${number} that is no random secret. If it is a comment, begin the line with "#", and reissue ` +
          "any credentials. If it is a passphrase, put all secrets on one line, with commas between them",
      );
    return secrets;
  });
}

/**
 * A random secret in base64 can begin with `//`, but it has no spaces. A line with such a secret must not be mistaken
 * for a heading.
 */
function isHeading(line: string): boolean {
  const isRandom = (part: string): boolean => part.length >= MIN_SECRET_LENGTH && !/\s/.test(part);
  return UNDERLINE.test(line) || (HEADING.test(line) && !line.split(",").some((part) => isRandom(part.trim())));
}
