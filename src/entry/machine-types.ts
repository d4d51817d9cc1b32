/**
 * The types that a machine's definition refers to. Each entry point that takes or exports a machine exports them.
 * @module
 */
export type * from "../machine/definition.ts";
export type {
  IsIdentifier,
  KnownKeys,
  NameCheck,
  NamesCheck,
  RESERVED_NAMES,
  Refused,
  ReservedName,
} from "../machine/names.ts";
export type { SessionId } from "../protocol/session.ts";
export type { Viewstamp } from "../protocol/view.ts";
