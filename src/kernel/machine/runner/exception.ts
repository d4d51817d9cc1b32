/**
 * Describes what a machine threw, for the client that made the call.
 * @module
 */
import type { Exception } from "../../protocol/machine.ts";

const MAX_NAME_LENGTH = 100;
const MAX_MESSAGE_LENGTH = 1000;

/** Never throws. The stack is left out because it shows paths on the node. */
export function exceptionOf(thrown: unknown): Exception {
  try {
    const { name, message } = Object(thrown) as Partial<Record<keyof Exception, unknown>>;
    return {
      name: typeof name === "string" ? name.slice(0, MAX_NAME_LENGTH) : "Error",
      message: (typeof message === "string" ? message : String(thrown)).slice(0, MAX_MESSAGE_LENGTH),
    };
  } catch {
    return { name: "Error", message: "the machine threw a value that cannot be converted to text" };
  }
}
