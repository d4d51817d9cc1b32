/**
 * Validates input against its schema: in the client before it is sent, and again on every replica.
 * @module
 */

import { type BaseIssue, type GenericSchema, safeParse } from "valibot";
import { decodeValue, encodeValue } from "../../protocol/codec/values.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import { suggestion } from "../../util/spelling.ts";
import { unlessThrown } from "../../util/unless-thrown.ts";
import type { Schema } from "../definitions/definition.ts";
import type { Signature } from "../definitions/signature.ts";
import { isThenable } from "./thenable.ts";
import { fieldsAt, hasAsyncPart, isValibot, reachesPromise } from "./valibot-inspection.ts";

/** Why a schema refused an input. */
export interface InputIssue {
  /** The refused field, such as `sku` or `items[2].by`; empty for the input as a whole. */
  readonly path: string;
  /** What the schema was looking for, as valibot names it (`string`, `min_value`); `schema` for other libraries. */
  readonly type: string;
  /** The library's message. It depends on the library's version and language. */
  readonly text: string;
}

/** The output of a schema, or the reason why it refused the input. */
export type ParsedInput = { readonly value: unknown } | { readonly issue: InputIssue };

/** What `validate` of a Standard Schema returns. */
interface StandardResult {
  readonly value?: unknown;
  readonly issues?: readonly { readonly message: string; readonly path?: readonly unknown[] }[];
}

export const ASYNCHRONOUS: InputIssue = {
  path: "",
  type: "async",
  text:
    "its schema returned a promise, but machines must be synchronous; do asynchronous checks in the client " +
    "(zod also returns a promise when a refinement throws)",
};

const shortcuts: WeakMap<Schema, (input: unknown) => boolean> = new WeakMap();

/** Wraps each parse of a schema. It must return what `parse` returns, and throw what `parse` throws. */
export type ParseGuard = <Result>(schema: Schema, parse: () => Result) => Result;

let guard: ParseGuard = (_schema, parse) => parse();

/** Sets the guard for the whole process, because a client's parse could also crash a node in the same process. */
export function guardParsing(own: ParseGuard): void {
  guard = own;
}

export function guardedParse<Result>(schema: Schema, parse: () => Result): Result {
  return guard(schema, parse);
}

/**
 * Lets the most common inputs of a built-in call skip their schema, which takes longer than the call itself. `isValid`
 * may return true only for an input that the schema accepts and returns unchanged, apart from the order of its fields.
 */
export function withShortcut<Checked extends Schema>(schema: Checked, isValid: (input: unknown) => boolean): Checked {
  shortcuts.set(schema, isValid);
  return schema;
}

/**
 * Parses input for execution. This does not reject a valibot schema's asynchronous callback, because a logged command
 * must replay with its original result. Throws only if a function in the schema throws.
 */
export function parseInput(schema: Schema, input: unknown): ParsedInput {
  return shortcuts.get(schema)?.(input) === true ? { value: input } : parseInFull(schema, input);
}

/** `parseInput` without a shortcut. */
export function parseInFull(schema: Schema, input: unknown, describe?: typeof messageOf): ParsedInput {
  return guard(schema, () =>
    isValibot(schema) ? parseValibot(schema, input, describe) : parseStandard(schema, input),
  );
}

function parseValibot(schema: Schema, input: unknown, describe: typeof messageOf | undefined): ParsedInput {
  const result = safeParse(schema as GenericSchema, input, { abortEarly: true, abortPipeEarly: true });
  if (result.success) return { value: result.output };
  const [issue] = result.issues;
  return {
    issue: { path: pathOf(issue.path ?? []), type: issue.type, text: describe?.(schema, issue) ?? issue.message },
  };
}

/**
 * Improves valibot's message "Expected never" for an unknown field. Not used during execution, where messages cannot
 * change: a handler can catch the error of `ctx.addJob` and store its text.
 */
function messageOf(schema: Schema, { type, message, path }: BaseIssue<unknown>): string {
  if (type !== "strict_object" || !message.includes("Expected never")) return message;
  const keys = path?.map(({ key }) => String(key)) ?? [];
  const fields = fieldsAt(schema, keys.slice(0, -1));
  return fields.length === 0 ? message : `there is no such field; ${suggestion(fields, keys.at(-1) ?? "")}`;
}

function parseStandard(schema: Schema, input: unknown): ParsedInput {
  const result = schema["~standard"].validate(input);
  if (isThenable(result)) return { issue: ASYNCHRONOUS };
  const { value, issues } = result as StandardResult;
  if (!issues) return isThenable(value) ? { issue: ASYNCHRONOUS } : { value };
  const { message = "the schema refuses it", path = [] } = issues[0] ?? {};
  const keys = Array.from(path, (step) =>
    typeof step === "object" && step !== null && "key" in step ? step : { key: step },
  );
  return { issue: { path: pathOf(keys), type: "schema", text: message } };
}

/** Parses input that is not yet in the log. Unlike `parseInput`, it rejects an asynchronous valibot callback. */
export function parseNewInput(schema: Schema, input: unknown): ParsedInput {
  if (shortcuts.get(schema)?.(input) === true) return { value: input };
  return isValibot(schema) && guard(schema, () => reachesPromise(schema, input))
    ? { issue: ASYNCHRONOUS }
    : parseInFull(schema, input, messageOf);
}

/** The full error message. It contains the library's own text, so it must not enter a replicated reply. */
export function issueText(call: string, { path, text }: InputIssue): string {
  return `input of ${call}${path === "" ? "" : ` at ${path}`}: ${text}`;
}

/**
 * Returns the message for a reply. Replicas compare hashes of replies, so it cannot change. It includes only valibot's
 * path and type, because which issue another library reports first may depend on its version.
 */
export function replicatedIssueText(call: string, schema: Schema, issue: InputIssue): string {
  if (!isValibot(schema)) return `input of ${call}: the schema refuses it`;
  return issueText(call, { ...issue, text: `the schema's "${issue.type}" refuses it` });
}

function pathOf(items: readonly { readonly key: unknown }[]): string {
  return items.map(({ key }, index) => stepOf(key, index === 0)).join("");
}

function stepOf(key: unknown, first: boolean): string {
  if (typeof key === "number") return `[${key}]`;
  if (typeof key !== "string") return `[${typeof key}]`;
  if (/^[A-Za-z_$][\w$]*$/.test(key)) return first ? key : `.${key}`;
  return `[${JSON.stringify(key.slice(0, 64))}]`;
}

/**
 * Validates a call in the client. The input is then sent unchanged, and the replicas parse it again.
 * @throws {ViewstampError} `UnknownCommand`, or `InvalidInput` with `data.path`
 */
export function checkInput(machine: Signature, kind: "command" | "query", name: string, input: unknown): void {
  const calls = kind === "command" ? machine.commands : machine.queries;
  const call = Object.hasOwn(calls, name) ? calls[name] : undefined;
  if (call === undefined) {
    throw new ViewstampError("UnknownCommand", `machine "${machine.name}" has no ${kind} "${name}"`);
  }
  const parsed = parseNewInput(call.schema, input);
  if (!("issue" in parsed) || isValidOnceSent(call.schema, input)) return;
  const { path, type } = parsed.issue;
  throw new ViewstampError("InvalidInput", issueText(`${machine.name}.${name}`, parsed.issue), {
    data: { path, type },
  });
}

/** A Map, Date or byte array from another realm fails `instanceof` here, but the replicas see a decoded copy. */
function isValidOnceSent(schema: Schema, input: unknown): boolean {
  return unlessThrown(() => "value" in parseNewInput(schema, decodeValue(encodeValue(input)))) ?? false;
}

/** Whether this is a Standard Schema that is not known to be asynchronous. Only valibot declares that in advance. */
export function isSynchronousSchema(value: unknown): value is Schema {
  if (isValibot(value)) return !hasAsyncPart(value);
  const standard = (value as Partial<Schema> | null | undefined)?.["~standard"];
  return standard?.version === 1 && typeof standard.validate === "function";
}
