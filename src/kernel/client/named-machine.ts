/**
 * Lets a client call a machine by its name and its TypeScript type, without importing its definition. The machine's
 * handlers and schemas then stay out of a browser's bundle.
 * @module
 */

import type { AnyMachine, Schema } from "../machine/definitions/definition.ts";
import { checkName } from "../machine/definitions/names.ts";
import type { Signature } from "../machine/definitions/signature.ts";
import { checkOption, invalidOption } from "../protocol/option-checks.ts";

/** Any one member of a union. */
type OneOf<Union> = (Union extends unknown ? (get: () => Union) => void : never) extends (get: infer All) => void
  ? All extends () => infer Last
    ? Last
    : never
  : never;

/** A tuple with one element for each name in the union. Duplicates are detected at run time. */
type ListOfAll<Name, Left = Name, List extends readonly unknown[] = readonly []> = [Left] extends [never]
  ? List
  : ListOfAll<Name, Exclude<Left, OneOf<Left>>, readonly [...List, Name]>;

/**
 * What a client must be told about a machine of which it has only the type.
 * @internal
 */
export interface NamedMachine<Of extends AnyMachine> {
  /** The machine's name. A built-in machine needs its definition, which has further methods. */
  readonly machine: Of extends { readonly client: { readonly methods: object } } ? never : Of["name"];
  /** Calls reject with `WrongMachine` while the cluster runs an older version. Default: any version will do. */
  readonly version?: number | undefined;
  /** The names of all queries, as in `["lots", "mine"]` or `{ lots: true, mine: true }`. Other calls are commands. */
  readonly queries: string extends keyof Of["queries"]
    ? readonly string[] | Readonly<Record<string, true>>
    : ListOfAll<keyof Of["queries"]> | ListOfFlags<keyof Of["queries"]>;
}

/** The case of no names is special, because every object would match an empty record type. */
type ListOfFlags<Name extends PropertyKey> = [Name] extends [never]
  ? Readonly<Record<string, never>>
  : Readonly<Record<Name, true>>;

/** A schema that accepts everything. The nodes still validate the input. */
export const UNCHECKED: { readonly schema: Schema } = {
  schema: { "~standard": { version: 1, validate: (value) => ({ value }) } },
};

/**
 * The signature has no commands, because their names are unknown.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function signatureOfName(name: string, version: unknown = 1, queries?: unknown): Signature {
  checkName("a machine", name);
  checkOption(Number.isSafeInteger(version) && Number(version) >= 1, "version", "a whole number from 1", version);
  if (typeof queries !== "object" || queries === null)
    throw invalidOption("queries", `machine must be the result of defineMachine, or a name together with its queries`);
  const names: readonly unknown[] = Array.isArray(queries) ? queries : Object.keys(queries);
  const calls: Record<string, typeof UNCHECKED> = {};
  for (const query of names) {
    checkName("a query", query);
    if (Object.hasOwn(calls, query)) throw invalidOption("queries", `queries has "${query}" twice`);
    calls[query] = UNCHECKED;
  }
  return { name, version: version as number, commands: {}, queries: calls };
}
