/**
 * The types that a machine's definition refers to. Each entry point that takes or exports a machine exports them.
 * @module
 */
export type * from "../kernel/machine/definitions/definition.ts";
export type {
  IsIdentifier,
  KnownKeys,
  NameCheck,
  NamesCheck,
  RESERVED_NAMES,
  Refused,
  ReservedName,
} from "../kernel/machine/definitions/names.ts";
export type { SessionId } from "../kernel/protocol/session.ts";
export type { Viewstamp } from "../kernel/protocol/view.ts";
