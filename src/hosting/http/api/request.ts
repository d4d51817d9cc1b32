/**
 * Reads and checks the parts of an API request. Each function throws an error that tells the caller what to change.
 * @module
 */
import { quoted } from "../../../kernel/auth/rights.ts";
import { parseJson } from "../../../kernel/client/http/json.ts";
import type { HttpRequest } from "../../../kernel/protocol/http.ts";
import { HttpError, invalidInput } from "../errors.ts";
import { jsonMistake } from "./json-mistake.ts";

const MIN_CHUNK_BYTES = 64;
const UTF_8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

export type Parameters = Readonly<Record<string, string | undefined>>;

/** `URLSearchParams` would replace invalid UTF-8, and so address another key. */
export function parametersOf(request: HttpRequest, known: readonly string[]): Parameters {
  const parameters: Record<string, string> = {};
  for (const pair of (/\?(.*)/s.exec(request.url)?.[1] ?? "").split("&")) {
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

/** Otherwise the API would mistake a part of a value, or its encoded form, for the value itself. */
function checkWholeAndPlain(headers: HttpRequest["headers"]): void {
  if (headers.has("Content-Range")) throw invalidInput("a body cannot be sent in parts: leave out Content-Range");
  const refuseIf = (name: string, encoded: RegExp): void => {
    const value = headers.get(name) ?? "";
    if (!encoded.test(value)) return;
    const text = `a node does not decode a body with ${name} ${quoted(value)}: send the bytes or the UTF-8 text as they are`;
    throw new HttpError("UnsupportedEncoding", text, { "Accept-Encoding": "identity" });
  };
  // Some clients put the character set into Content-Encoding.
  refuseIf("Content-Encoding", /^(?!(?:identity|utf-?8)?$)/i);
  refuseIf("Transfer-Encoding", /^(?!(?:chunked|identity)?$)/i);
  refuseIf("Content-Type", /^multipart\/|^(?!application\/octet-stream).*charset="?utf-?(?:16|32)/i);
}

/** Stops reading at the limit, whatever `Content-Length` claims. `reserve` is called for each chunk, and may throw. */
export async function bytesOf(
  request: Pick<HttpRequest, "headers" | "read">,
  maxBytes: number,
  reserve: (bytes: number) => void,
): Promise<Uint8Array<ArrayBuffer>> {
  const tooLarge = (): Error => new HttpError("TooLarge", `the body has more than ${maxBytes} bytes: send less`);
  const incomplete = (): Error => invalidInput("the body is incomplete: send the request again");
  checkWholeAndPlain(request.headers);
  const declared = Number(request.headers.get("Content-Length"));
  if (declared > maxBytes) throw tooLarge();
  const chunks: Uint8Array[] = [];
  let size = 0;
  for (;;) {
    const value = await request.read().catch(() => {
      throw incomplete();
    });
    if (value === undefined) break;
    size += value.length;
    if (size > maxBytes) throw tooLarge();
    // A body that trickles in has many small chunks, each with an object of its own.
    reserve(Math.max(value.length, MIN_CHUNK_BYTES));
    chunks.push(value);
  }
  if (size < declared) throw incomplete();
  return concatenated(chunks, size);
}

export function concatenated(chunks: readonly Uint8Array[], size: number): Uint8Array<ArrayBuffer> {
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
    return UTF_8.decode(bytes);
  } catch {
    throw invalidInput(`the body is not UTF-8: ${advice}`);
  }
}

/** An empty body is `undefined`. Windows tools put a byte order mark before JSON, and RFC 8259 allows ignoring it. */
export function inputOf(bytes: Uint8Array): unknown {
  if (bytes.length === 0) return undefined;
  return jsonOf("the body", textOf(bytes, "send JSON in UTF-8").replace(/^\uFEFF/, ""));
}

/** `what` names the text in an error. */
export function jsonOf(what: string, text: string): unknown {
  try {
    return parseJson(text);
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    const { line, column, problem } = jsonMistake(text)!;
    throw invalidInput(`${what} is not JSON: at line ${line}, column ${column}, ${problem}`);
  }
}
