/**
 * Recognises that Deno has refused something for lack of a permission. Trying again cannot help.
 * @module
 */
import { ViewstampError } from "./errors.ts";

/** Matches the message, because libraries often pass on only the text of Deno's error and not its class. */
export function lacksPermission(text: string): boolean {
  return /Requires \w+ access.*--allow-/.test(text);
}

/** Rethrows the error. Deno's permission errors become `InvalidOptions`. */
export function rethrowTyped(error: unknown): never {
  const { message } = Object(error);
  if (error instanceof ViewstampError || !lacksPermission(message)) throw error;
  throw new ViewstampError("InvalidOptions", message, { cause: error });
}
