/**
 * Recognises that Deno has refused something for lack of a permission. Trying again cannot help.
 * @module
 */
import { ViewstampError } from "./errors.ts";

/** Deno's text names the flag. Libraries often pass on only the text, and not the error's class. */
export function lacksPermission(text: string): boolean {
  return /Requires \w+ access.*--allow-/.test(text);
}

/** Rethrows an error, as `InvalidOptions` if it is an untyped one about a permission. */
export function rethrowTyped(error: unknown): never {
  const { message } = Object(error);
  if (error instanceof ViewstampError || !lacksPermission(message)) throw error;
  throw new ViewstampError("InvalidOptions", message, { cause: error });
}
