/**
 * Refusals in words for the person at the page.
 * @module
 */
import * as v from "valibot";
import { RENEWAL_ADVICE } from "../../../kernel/auth/credentials.ts";
import { PAST_DEADLINE } from "../../../kernel/protocol/deadline.ts";
import { hasCode, ViewstampError } from "../../../kernel/protocol/errors.ts";
import { errorBody, statusOf } from "../errors.ts";
import type { Refusal } from "./api.ts";

/**
 * Returns the schema's output.
 * @throws {ViewstampError} `InvalidInput`, whose message begins with the path of the refused field, if there is one
 */
export function checked<Output>(schema: v.GenericSchema<unknown, Output>, input: unknown): Output {
  const { success, output, issues } = v.safeParse(schema, input, { abortEarly: true });
  if (success) return output;
  const field = fieldOf(issues[0]);
  const rule = ruleOf(issues[0]);
  if (field === null) throw new ViewstampError("InvalidInput", rule ?? issues[0].message);
  const message = rule === undefined ? `${field}: ${issues[0].message}` : `${field} ${rule}`;
  throw new ViewstampError("InvalidInput", message, { data: { field } });
}

/** People count the jobs of a list from 1, and a list of tags is one field of a form. */
function fieldOf(issue: v.BaseIssue<unknown>): string | null {
  const path = v.getDotPath(issue)?.replace(/\btags\.\d+$/, "tags") ?? null;
  const [, index, option] = /^jobs\.(\d+)(?:\.(.+))?$/s.exec(path ?? "") ?? [];
  return index === undefined ? path : `${option ? `"${option}" of ` : ""}job ${Number(index) + 1} of the list`;
}

/** `undefined` for a check that has a message of its own. */
function ruleOf({ type, input, requirement, expected }: v.BaseIssue<unknown>): string | undefined {
  const figure = (value: unknown): string => Number(value).toLocaleString("en-US");
  if (input === undefined) return "must be given";
  if (expected === "never") return "is not an option";
  switch (type) {
    case "number":
      return "must be a number";
    case "string":
      return "must be a text in double quotes";
    case "array":
      return "must be a list";
    case "object":
    case "strict_object":
      return "must be an object in braces";
    case "integer":
      return "must be a whole number";
    case "min_value":
      return `must be at least ${figure(requirement)}`;
    case "max_value":
      return `must be at most ${figure(requirement)}`;
    case "min_length":
      return "must not be empty";
    case "max_length": {
      const length = `${figure((input as string).length)} ${Array.isArray(input) ? "items" : "characters"}`;
      return `has ${length}, and the limit is ${figure(requirement)}`;
    }
    default:
      return undefined;
  }
}

export function refusalResponse(error: unknown): Response {
  const { code, message, outcomeUnknown } = errorBody(error) as Partial<Refusal> as Refusal;
  const field = error instanceof ViewstampError ? (error.data["field"] as string | undefined) : undefined;
  const refusal: Refusal = { code, message: plain(error, message), outcomeUnknown, field };
  return Response.json(refusal, { status: statusOf(error) });
}

/** A client's errors name calls, refusal codes, sockets and options. */
function plain(error: unknown, message: string): string {
  const { bytes, most, max = most } = hasCode(error, "InvalidInput") ? (error as ViewstampError).data : {};
  if (bytes !== undefined && typeof max === "number")
    return `what you have entered is too large: the limit is ${Math.floor(max / 1024).toLocaleString("en-US")} KiB`;
  if (errorBody(error).code === "TooLarge") return "what you have entered is too large for this node";
  const cause = hasCode(error, "Timeout") ? (error as Error).cause : undefined;
  if (hasCode(cause, "Busy") && cause.message.includes(PAST_DEADLINE)) return "it has not reached the primary in time";
  // If no node admits the connection, the text has their reason, such as a limit.
  if (hasCode(cause, "Busy", "NoQuorum") && !cause.message.startsWith("no node answers"))
    return "the cluster does not take changes at the moment; the Overview says why";
  return message.replace(RENEWAL_ADVICE, "").replace(/^~system\.\w+: /, "");
}
