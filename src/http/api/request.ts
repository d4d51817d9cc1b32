/**
 * Reads and checks the parts of an API request. Each function throws an error that tells the caller what to change.
 * @module
 */
import { quoted } from "../../auth/rights.ts";
import { fromJson } from "../../client/http/json.ts";
import { HttpError, invalidInput } from "../errors.ts";

export type Parameters = Readonly<Record<string, string | undefined>>;

/** `URLSearchParams` would replace invalid UTF-8, and so address another key. */
export function parametersOf(request: Request, known: readonly string[]): Parameters {
  const parameters: Record<string, string> = {};
  for (const pair of new URL(request.url).search.slice(1).split("&")) {
    if (pair === "") continue;
    const [name = "", ...value] = pair.split("=").map((part) => percentDecoded(part.replaceAll("+", " ")));
    if (!known.includes(name))
      throw invalidInput(`there is no parameter ${quoted(name)} here; this route takes ${known.join(", ") || "none"}`);
    if (Object.hasOwn(parameters, name)) throw invalidInput(`the parameter ${name} is given twice`);
    parameters[name] = value.join("=");
  }
  return parameters;
}

export function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw invalidInput(`${quoted(text)} is not percent-encoded UTF-8: write a "%" as "%25"`);
  }
}

/** A key or lock name: the rest of the path, or else a parameter. */
export function nameOf(rest: string, parameters: Parameters, parameter: string): string {
  const given = parameters[parameter];
  if (given !== undefined && rest !== "")
    throw invalidInput(`give the ${parameter} in the path or as a parameter, not both`);
  // An unset shell variable gives an empty path.
  if (given === undefined && rest === "") throw invalidInput(`the ${parameter} is missing: append it to the path`);
  return given ?? percentDecoded(rest);
}

/** A number from a parameter or a header. */
export function wholeNumber(
  what: string,
  text: string | null | undefined,
  min: number,
  max: number,
): number | undefined {
  if (text === undefined || text === null) return undefined;
  if (/^\d{1,16}$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
  throw invalidInput(`${what} must be a whole number from ${min} to ${max}, not ${quoted(text)}`);
}

/** Stops reading at the limit, whatever `Content-Length` claims. */
export async function bytesOf(request: Request, maxBytes: number): Promise<Uint8Array<ArrayBuffer>> {
  const tooLarge = (): Error => new HttpError("TooLarge", `the body has more than ${maxBytes} bytes: send less`);
  if (Number(request.headers.get("Content-Length")) > maxBytes) throw tooLarge();
  const reader = request.body?.getReader();
  const chunks: Uint8Array[] = [];
  let size = 0;
  while (reader !== undefined) {
    const { done, value } = await reader.read().catch(() => {
      throw invalidInput("the body is incomplete: send the request again");
    });
    if (done) break;
    size += value.length;
    if (size > maxBytes) throw tooLarge();
    chunks.push(value);
  }
  const bytes = new Uint8Array(size);
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}

/** A byte order mark is part of the text. */
export function textOf(bytes: Uint8Array, advice: string): string {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    throw invalidInput(`the body is not UTF-8: ${advice}`);
  }
}

/** An empty body is `undefined`. */
export function inputOf(bytes: Uint8Array): unknown {
  if (bytes.length === 0) return undefined;
  const text = textOf(bytes, "send JSON in UTF-8");
  let json: unknown;
  try {
    json = JSON.parse(text);
  } catch {
    throw invalidInput(`the body is not JSON: ${quoted(text)}. A string needs its double quotes`);
  }
  return fromJson(json);
}
