/**
 * Implements the option `allow`, which says who may call a command or query. It may name a group, such as `"server"`,
 * or be a function that decides for each user. Such a function is called just before the handler.
 * @module
 */
import { type Audience, EXCLUSION_TEXTS } from "../../protocol/allow.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import { isThenable } from "../checks/thenable.ts";
import type { Allow, AnyMachine } from "./definition.ts";

type Version = Pick<AnyMachine, "commands" | "queries" | "previous">;
type HandlerFunction<Context> = (state: never, input: never, ctx: Context) => unknown;

/** Replicas compare hashes of replies, so this text cannot change. */
const REFUSED = "the function in allow does not let this user make the call";

const declaring: WeakMap<Version, boolean> = new WeakMap();

/**
 * Maps each call with `allow` to its handler without the check. This is not a property of the call, because a user's
 * wrapper could copy the property, and the runner would then bypass the wrapper.
 */
const handlers: WeakMap<object, object> = new WeakMap();

/** True if any call of this or an earlier version has `allow`, so omitting it later cannot remove the protection. */
export function declaresAllow(version: Version): boolean {
  return declaring.getOrInsertComputed(
    version,
    ({ commands, queries, previous }) =>
      Object.values({ ...commands, ...queries }).some((call) => Object(call).allow !== undefined) ||
      (previous !== undefined && declaresAllow(previous)),
  );
}

/** Returns who may make the call, if it exists. Once a machine uses `allow`, built-in calls default to "server". */
export function audienceOf(version: Version, name: string): Audience | undefined {
  const calls = Object.hasOwn(version.commands, name) ? version.commands : version.queries;
  if (!Object.hasOwn(calls, name)) return undefined;
  const { allow = declaresAllow(version) ? "server" : "undeclared" } = Object(calls[name]);
  return typeof allow === "function" ? "user" : allow;
}

/** True if the rule admits only users. Such a rule is checked again when the call is executed. */
export function isForUsers(
  allow: Allow<never, never> | undefined,
): allow is Exclude<Allow<never, never>, "anyone" | "server"> {
  return allow === "user" || typeof allow === "function";
}

/**
 * Checks `allow` for a user. `subject` is a separate parameter because reading `ctx.subject` would stop different users
 * from sharing one execution of a live query.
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

/** Wraps `handler` so that `allow` is also checked when a test or another handler calls it directly. */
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

/** Returns the handler without its `allow` check, for a caller that has already called `checkUser`. */
export function afterAllow<Call extends object>(call: Call): Call {
  return (handlers.get(call) ?? call) as Call;
}
