/**
 * Tags each method of a typed client with the machine and the command that it calls. A user can then name a command by
 * passing its method. For example, `job.call` takes a method, and includes that command in its own log entry.
 * @module
 */
import type { Signature } from "../machine/definitions/signature.ts";
import type { ClientCore } from "./contract.ts";

/** A registered symbol, because the client may come from another copy of the package. */
const COMMAND: unique symbol = /* @__PURE__ */ Symbol.for("viewstamp.command");

export interface Command {
  readonly core: ClientCore;
  readonly machine: Signature;
  readonly name: string;
}

export function asCommand<Method extends object>(command: Command | undefined, method: Method): Method {
  return Object.defineProperty(method, COMMAND, { value: command });
}

/** Returns `undefined` unless `method` is a typed client's method that sends exactly one command. */
export function commandOf(method: unknown): Command | undefined {
  return typeof method === "function" ? (method as { [COMMAND]?: Command })[COMMAND] : undefined;
}
