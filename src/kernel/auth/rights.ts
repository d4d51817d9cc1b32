/**
 * Parses the rights that a credential grants, such as `admin` or `kv:read:users/*`, and checks whether they cover what
 * a call needs.
 * @module
 */
import {
  type CallAccess,
  covers,
  EVERY_NAME,
  type NamePattern,
  type Need,
  type ReadScope,
} from "../protocol/access.ts";
import { ViewstampError } from "../protocol/errors.ts";

/** A right has the same shape as a `Need`, which is what a call requires of its caller. */
export type Right = Need;

/** Names in messages are cut to this many characters. */
const MAX_SHOWN_LENGTH = 200;

/**
 * Parses `admin` or `MACHINE:read|write:NAME`. A `*` at the end of NAME matches any suffix; elsewhere it is a plain
 * character.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function parseRight(text: string, example: string): Right {
  if (text === "admin") return text;
  const [, machine, mode, name] = /^([^*]+?):(read|write):(.+)$/s.exec(text) ?? [];
  if (machine === undefined || name === undefined)
    throw new ViewstampError(
      "InvalidOptions",
      `${quoted(text)} is not a right: write "admin", or MACHINE:read:NAME or MACHINE:write:NAME, as in "${example}"`,
      { data: { option: "rights" } },
    );
  const isPrefix = name.endsWith("*");
  return { machine, mode: mode === "read" ? "read" : "write", name: isPrefix ? name.slice(0, -1) : name, isPrefix };
}

/** The inverse of `parseRight`. */
export function formatRight(right: Right): string {
  return right === "admin" ? right : `${right.machine}:${right.mode}:${right.name}${right.isPrefix ? "*" : ""}`;
}

/**
 * Returns the validation error of a refused call, if its input was invalid. Returns `undefined` to a caller without any
 * right in the machine, who must learn nothing about its schemas.
 */
export function invalidInputText(rights: readonly Right[], { invalid }: CallAccess): string | undefined {
  return invalid && hasRightIn(rights, invalid.machine) ? invalid.text : undefined;
}

/**
 * Returns the message for an unknown call, if the caller has some right in the machine. This reveals nothing new,
 * because such a caller could learn the names of the calls from validation errors.
 */
export function unknownCallText(rights: readonly Right[], { unknown }: CallAccess): string | undefined {
  if (unknown === undefined || !hasRightIn(rights, unknown.machine)) return undefined;
  return `machine ${quoted(unknown.machine)} has no ${unknown.kind} ${quoted(unknown.name)}`;
}

function hasRightIn(rights: readonly Right[], machine: string): boolean {
  return rights.some((right) => right !== "admin" && right.machine === machine);
}

/** The first need that no right covers, or `undefined` if the call is allowed. */
export function missingRight(rights: readonly Right[], needs: readonly Need[]): Need | undefined {
  return needs.find((need) => !rights.some((right) => satisfies(right, need)));
}

function satisfies(right: Right, need: Need): boolean {
  if (right === "admin") return true;
  if (need === "admin" || need.machine !== right.machine) return false;
  return (right.mode === "write" || need.mode === "read") && (need.isAnyName === true || covers(right, need));
}

/** The names that may be read with these rights. Write includes read. */
export function readScope(rights: readonly Right[]): ReadScope {
  return (machine) =>
    rights.flatMap((right): NamePattern[] => {
      if (right === "admin") return [EVERY_NAME];
      return right.machine === machine ? [{ name: right.name, isPrefix: right.isPrefix }] : [];
    });
}

/** The message of a `Forbidden` error. */
export function forbiddenText(subject: string, missing: Need): string {
  if (missing !== "admin" && missing.isAnyName === true)
    return `the credential of ${quoted(subject)} may write nothing in machine ${quoted(missing.machine)}: issue one with a right such as ${quoted(`${missing.machine}:write:NAME`)}`;
  return `the credential of ${quoted(subject)} lacks the right ${quoted(formatRight(missing))}: issue a credential that has it`;
}

/** The message of a `Forbidden` error for a call that names a subject. */
export function namedSubjectText(own: string): string {
  return `only a caller with every right may pass subject, and the credential of ${quoted(own)} lacks "admin": leave subject out`;
}

/** Returns untrusted text for use in a message: shortened, in quotes, with control characters escaped. */
export function quoted(text: string): string {
  const shown = text.length > MAX_SHOWN_LENGTH ? `${text.slice(0, MAX_SHOWN_LENGTH)}…` : text;
  return JSON.stringify(shown).replace(/[\u007f-\u009f]/g, (one) => `\\u00${one.charCodeAt(0).toString(16)}`);
}
