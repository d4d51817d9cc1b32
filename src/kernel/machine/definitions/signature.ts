/**
 * Defines a machine's *signature*: its name, its version and the schemas of its calls, which is all that a client
 * needs. Each built-in machine exports its signature separately, so that its handlers stay out of a client's bundle.
 * @module
 */
import type { AnyMachine, Schema } from "./definition.ts";

type Calls = Readonly<Record<string, { readonly schema: Schema }>>;

/** A machine without its state and handlers. Every machine is its own signature. */
export interface Signature extends Pick<AnyMachine, "name" | "version" | "client"> {
  readonly commands: Calls;
  readonly queries: Calls;
  /** See `OwnParts`. */
  readonly signature?: Signature;
  /** Returns methods that replace the client's default methods for these calls. `core` is a `ClientCore`. */
  readonly wrapCalls?: (calls: never, core: never) => object;
  /** Returns a command's `Order` among its client's calls. By default a command follows all earlier writes. */
  readonly orderOf?: (command: string, input: unknown) => object;
}

export function callsWith(schemas: Readonly<Record<string, Schema>>): Calls {
  return Object.fromEntries(Object.entries(schemas).map(([name, schema]) => [name, { schema }]));
}
