/**
 * Refusals in words for the person at the page.
 * @module
 */
import * as v from "valibot";
import { RENEWAL_ADVICE } from "../../auth/credentials.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import { errorBody, statusOf } from "../errors.ts";
import type { Refusal } from "./api.ts";

/**
 * Returns the schema's output.
 * @throws {ViewstampError} `InvalidInput`, whose message begins with the path of the refused field, if there is one
 */
export function checked<Output>(schema: v.GenericSchema<unknown, Output>, input: unknown): Output {
  const { success, output, issues } = v.safeParse(schema, input, { abortEarly: true });
  if (success) return output;
  const field = v.getDotPath(issues[0]);
  const rule = ruleOf(issues[0]);
  if (field === null) throw new ViewstampError("InvalidInput", rule ?? issues[0].message);
  const message = rule === undefined ? `${field}: ${issues[0].message}` : `${field} ${rule}`;
  throw new ViewstampError("InvalidInput", message, { data: { field } });
}

/** `undefined` for a check that has a message of its own. */
function ruleOf({ type, input, requirement, expected }: v.BaseIssue<unknown>): string | undefined {
  const figure = (value: unknown): string => Number(value).toLocaleString("en-US");
  if (input === undefined) return "must be given";
  if (expected === "never") return "is not an option";
  switch (type) {
    case "number":
      return "must be a number";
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
  const refusal: Refusal = { code, message: message.replace(RENEWAL_ADVICE, ""), outcomeUnknown, field };
  return Response.json(refusal, { status: statusOf(error) });
}
