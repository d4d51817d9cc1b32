/**
 * Implements the option `allow` of a command or query, which says who may call it: for example only the server, or the
 * users that a function accepts. Such a function is checked just before the handler.
 * @module
 */
import { type Audience, EXCLUSION_TEXTS } from "../../protocol/allow.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import { isThenable } from "../checks/thenable.ts";
import type { Allow, AnyMachine } from "./definition.ts";

type Version = Pick<AnyMachine, "commands" | "queries" | "previous">;
type HandlerFunction<Context> = (state: never, input: never, ctx: Context) => unknown;

/** Replies are hashed, so this text is part of the format. */
const REFUSED = "the function in allow does not let this user make the call";

const declaring: WeakMap<Version, boolean> = new WeakMap();

/**
 * The unguarded handler of each call that has `allow`. A property of the call would be copied into a user's wrapper of
 * it, and the runner would then skip that wrapper.
 */
const handlers: WeakMap<object, object> = new WeakMap();

/** Whether a call of this version or an earlier one has `allow`. A later version cannot open the machine by omission. */
export function declaresAllow(version: Version): boolean {
  return declaring.getOrInsertComputed(
    version,
    ({ commands, queries, previous }) =>
      Object.values({ ...commands, ...queries }).some((call) => Object(call).allow !== undefined) ||
      (previous !== undefined && declaresAllow(previous)),
  );
}

/** `undefined` if the version has no such call. In a machine that declares `allow`, only borrowed calls lack it. */
export function audienceOf(version: Version, name: string): Audience | undefined {
  const calls = Object.hasOwn(version.commands, name) ? version.commands : version.queries;
  if (!Object.hasOwn(calls, name)) return undefined;
  const { allow = declaresAllow(version) ? "server" : "undeclared" } = Object(calls[name]);
  return typeof allow === "function" ? "user" : allow;
}

/** Whether the rule is checked again when the call runs. */
export function isForUsers(
  allow: Allow<never, never> | undefined,
): allow is Exclude<Allow<never, never>, "anyone" | "server"> {
  return allow === "user" || typeof allow === "function";
}

/**
 * `subject` is passed apart from `ctx`, so that the users of a live query share its executions unless the function
 * reads it.
 * @throws {ViewstampError} `NotAllowed`, or what the function throws
 */
export function checkUser(
  allow: Allow<never, never>,
  subject: string | undefined,
  state: unknown,
  input: unknown,
  ctx: object,
): void {
  if (subject === undefined) throw new ViewstampError("NotAllowed", EXCLUSION_TEXTS.user);
  const verdict: unknown = typeof allow !== "function" || allow(state as never, input as never, ctx as never);
  if (isThenable(verdict)) throw new TypeError("allow returned a promise, but machines must be synchronous");
  if (verdict !== true) throw new ViewstampError("NotAllowed", REFUSED);
}

/** A function that runs `handler` behind `allow`, for a test or another handler that calls it directly. */
export function behindAllow<Context extends { readonly subject?: string | undefined }>(
  handler: HandlerFunction<Context>,
  allow: Allow<never, never> | undefined,
): HandlerFunction<Context> {
  if (!isForUsers(allow)) return (state, input, ctx) => handler(state, input, ctx);
  const checked: HandlerFunction<Context> = (state, input, ctx) => {
    checkUser(allow, ctx.subject, state, input, ctx);
    return handler(state, input, ctx);
  };
  handlers.set(checked, handler);
  return checked;
}

/** What to run after `checkUser`, so that the rule does not run twice. */
export function afterAllow<Call extends object>(call: Call): Call {
  return (handlers.get(call) ?? call) as Call;
}
