/**
 * Reads the JSON of a dashboard's request, within a bound on the memory of all large ones.
 * @module
 */
import { unlessThrown } from "../../../kernel/util/unless-thrown.ts";
import { structureBytesOf } from "../api/large-values.ts";
import { bytesOf } from "../api/request.ts";
import { BODY_COPIES, type RequestMemory } from "../api/request-memory.ts";
import { HttpError, invalidInput } from "../errors.ts";

/** Space for the longest key and value, with every character escaped. Only a larger body is counted. */
export const USUAL_BODY_BYTES: number = 512 * 1024;

/** Gives `use` the parsed body, or `undefined` if that is no JSON. The body counts as memory until `use` has ended. */
export async function withBody<Result>(
  request: Request,
  maxBytes: number,
  memory: RequestMemory,
  use: (body: unknown) => Promise<Result>,
): Promise<Result> {
  const { headers } = request;
  // A page of another origin cannot send this type without a preflight, so this backs up the origin check.
  if (headers.get("Content-Type") !== "application/json") throw invalidInput("the body must be application/json");
  let [size, reserved] = [0, 0];
  const reserve = (bytes: number): void => {
    if (size <= USUAL_BODY_BYTES) return;
    if (reserved + bytes > memory.maxBytes)
      throw new HttpError("TooLarge", "the body needs more memory than this node has for requests");
    memory.reserve(bytes);
    reserved += bytes;
  };
  const reader = request.body?.getReader();
  try {
    const bytes = await bytesOf({ headers, read: async () => (await reader?.read())?.value }, maxBytes, (more) => {
      size += more;
      reserve(BODY_COPIES * more);
    });
    reserve(structureBytesOf(bytes));
    const body: unknown = unlessThrown(() => JSON.parse(new TextDecoder().decode(bytes)));
    // What the operator has typed is JSON within a string, and is parsed later.
    const { json } = Object(body);
    if (typeof json === "string") reserve(structureBytesOf(new TextEncoder().encode(json)));
    return await use(body);
  } finally {
    memory.release(reserved);
  }
}
