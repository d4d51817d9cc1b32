/**
 * Checks the names of machines, commands and queries, both in the types and at run time. These names become members of
 * a typed client, so they must be identifiers, and must not hide one of its own members.
 * @module
 */
import { ViewstampError } from "../../protocol/errors.ts";

/**
 * Names that no machine, command or query may have. Each would hide a member of the client or change how it is treated:
 * an object with `then`, for example, is taken for a promise.
 */
export const RESERVED_NAMES = [
  "ask",
  "catch",
  "client",
  "close",
  "constructor",
  "dispose",
  "environment",
  "execute",
  "finally",
  "hasOwnProperty",
  "isPrototypeOf",
  "off",
  "on",
  "onNotice",
  "onSession",
  "openSession",
  "propertyIsEnumerable",
  "prototype",
  "session",
  "then",
  "toJSON",
  "toLocaleString",
  "toString",
  "valueOf",
  "__defineGetter__",
  "__defineSetter__",
  "__lookupGetter__",
  "__lookupSetter__",
  "__proto__",
] as const;

/** One of `RESERVED_NAMES`. */
export type ReservedName = (typeof RESERVED_NAMES)[number];

/** A type that no value has. A wrong definition is required to have it, so that the compiler error shows `Why`. */
export interface Refused<Why extends string> {
  /** The reason, as it appears in the compiler error. */
  readonly "refused, because": Why;
}

/** Whether a string is an identifier. `Digit` is `never` for the first character, which must not be a digit. */
export type IsIdentifier<Text extends string, Digit extends string = never> = Text extends `${infer Head}${infer Rest}`
  ? Lowercase<Head> extends
      | ("a" | "b" | "c" | "d" | "e" | "f" | "g" | "h" | "i" | "j" | "k" | "l" | "m" | "n" | "o" | "p" | "q" | "r")
      | ("s" | "t" | "u" | "v" | "w" | "x" | "y" | "z" | "_" | "$" | Digit)
    ? Rest extends ""
      ? true
      : IsIdentifier<Rest, "0" | "1" | "2" | "3" | "4" | "5" | "6" | "7" | "8" | "9">
    : false
  : false;

/** `unknown` for a valid name or one that is known only at run time; otherwise a `Refused` with the reason. */
export type NameCheck<Name> = Name extends string
  ? string extends Name
    ? unknown
    : Name extends ReservedName
      ? Refused<`"${Name}" would hide a member of the client`>
      : IsIdentifier<Name> extends true
        ? unknown
        : Refused<`"${Name}" is not an identifier (ASCII letters, digits, _ and $)`>
  : Refused<"a name is a string">;

/** The keys that are known at compile time. */
export type KnownKeys<Calls> = string extends keyof Calls ? never : keyof Calls;

/** Checks each key of `Calls`, and that none of them is a key of `Others` too. */
export type NamesCheck<Calls, Others> = {
  readonly [Name in keyof Calls]: Name extends KnownKeys<Others>
    ? Refused<"a name is either a command or a query">
    : NameCheck<Name>;
};

const identifier = /^[A-Za-z_$][A-Za-z0-9_$]*$/;
const MAX_LENGTH = 64;
const reserved: ReadonlySet<string> = new Set(RESERVED_NAMES);

/**
 * Checks a name at run time; `what` describes the named thing in the error.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function checkName(what: string, name: unknown): asserts name is string {
  const refuse = (why: string): never => {
    throw new ViewstampError("InvalidOptions", `${what} cannot have the name ${quoted(name)}: ${why}`);
  };
  if (typeof name !== "string" || !identifier.test(name)) {
    refuse("a name must be an identifier of ASCII letters, digits, _ and $ that does not begin with a digit");
  } else if (name.length > MAX_LENGTH) {
    refuse(`a name may have at most ${MAX_LENGTH} characters`);
  } else if (reserved.has(name)) {
    refuse("it would hide a member of the client");
  }
}

function quoted(name: unknown): string {
  return typeof name === "string" ? JSON.stringify(name.slice(0, 80)) : `of type ${typeof name}`;
}
