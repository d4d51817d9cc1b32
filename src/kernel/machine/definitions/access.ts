/**
 * Works out, before a call is executed, which rights its caller needs and whether the memory quota applies. Both follow
 * from the call's definition: `names` says which names it touches, and `grows` whether it can add to the state.
 * @module
 */

import { type CallAccess, covers, EVERY_NAME, type NamePattern, type Need } from "../../protocol/access.ts";
import type { Call } from "../../protocol/calls.ts";
import { kindOf } from "../../protocol/option-checks.ts";
import { issueText, parseInput } from "../checks/input.ts";
import { handlersOf } from "../contracts/revisions.ts";
import { isBuiltInCall } from "./built-in.ts";
import type { QueryContext, Touched } from "./definition.ts";
import type { Handler, Parts } from "./parts.ts";

export type CallKind = "command" | "query";

/** Schema libraries quote the input in their messages, and a refusal must fit in one short message. */
const MAX_ISSUE_LENGTH = 1000;

/** The default for a call that declares no `names`: it needs the right to the whole machine. */
function wholeMachine(kind: CallKind, machine: string): CallAccess {
  return { needs: [{ ...EVERY_NAME, machine, mode: modeOf(kind) }], grows: kind === "command" };
}

/** Passed to `accessOf` only for a user's machine. */
export interface UsersCalls {
  /** Called when a call's schema, `names` or `grows` throws. */
  declarationFailed(where: string, error: unknown): void;
}

/**
 * Returns the combined requirements of all `versions`, because an upgrade may be executed between this check and the
 * call. Never throws.
 */
export function accessOf(kind: CallKind, call: Call, versions: readonly Parts[], users?: UsersCalls): CallAccess {
  const each = versions.map((parts) => {
    const revisions = handlersOf(parts, kind === "command" ? "commands" : "queries", call.name);
    return declaredByAny(kind, call, revisions, users);
  });
  const access = combined(kind, call, each);
  if (each.length > 0 && each.every((one) => one === undefined))
    return { ...access, unknown: { machine: call.machine, kind, name: call.name } };
  if (users === undefined || versions.length <= 1) return access;
  const upTo = versions.slice(0, -1).map(({ version }, at) => {
    const { needs, invalid } = combined(kind, call, each.slice(0, at + 1));
    return { version, needs, isInvalid: invalid !== undefined };
  });
  return { ...access, earlier: { machine: call.machine, upTo } };
}

function combined(kind: CallKind, { machine }: Call, each: readonly (CallAccess | undefined)[]): CallAccess {
  const known = each.filter((access) => access !== undefined);
  // A version that refuses the input never runs its handler.
  const valid = known.filter(({ invalid }) => invalid === undefined);
  if (valid.length <= 1) return valid[0] ?? known[0] ?? wholeMachine(kind, machine);
  const mistake = valid.find((access) => access.mistake !== undefined)?.mistake;
  return {
    ...valid.at(-1),
    needs: valid.flatMap(({ needs }) => needs),
    grows: valid.some(({ grows }) => grows),
    ...(mistake !== undefined && { mistake }),
  };
}

/** Uses the newest revision that accepts the input, as they all declare the same; else the newest one's refusal. */
function declaredByAny(
  kind: CallKind,
  call: Call,
  revisions: readonly Handler<never>[],
  users: UsersCalls | undefined,
): CallAccess | undefined {
  let refused: CallAccess | undefined;
  for (let at = revisions.length - 1; at >= 0; at--) {
    const access = declared(kind, call, revisions[at]!, users);
    if (access.invalid === undefined) return access;
    refused ??= access;
  }
  return refused;
}

function declared(kind: CallKind, call: Call, handler: Handler<never>, users: UsersCalls | undefined): CallAccess {
  const { schema, names, grows, reserve, additions, reads } = handler;
  const { machine } = call;
  const whole = wholeMachine(kind, machine);
  let part: "the schema" | "names" | "grows" = "the schema";
  try {
    const parsed = parseInput(schema, call.input);
    if ("issue" in parsed) {
      const text = issueText(`${machine}.${call.name}`, parsed.issue).slice(0, MAX_ISSUE_LENGTH);
      return { ...whole, invalid: { machine, text } };
    }
    part = "names";
    let needs = names === undefined ? whole.needs : needsOf(kind, machine, names(parsed.value));
    // A user's command with no names still needs some write right. A built-in one changes only what its session holds.
    if (needs.length === 0 && kind === "command" && users !== undefined && !isBuiltInCall(handler))
      needs = [{ ...EVERY_NAME, machine, mode: "write", isAnyName: true }];
    part = "grows";
    return {
      needs,
      grows: whole.grows && (typeof grows === "function" ? grows(parsed.value) : grows) !== false,
      ...(reserve && { reserve }),
      ...(reads && { reads: reads(parsed.value) }),
      ...(additions && { additions: additions(parsed.value, needs) }),
    };
  } catch (error) {
    users?.declarationFailed(`${part} of ${call.name}`, error);
    const advice = part === "names" ? "it must return a list of strings, and not throw" : "it must not throw";
    const mistake = `${part} of ${machine}.${call.name} fails for this input, which is a bug of the machine: ${advice}; the node's log has the error`;
    return { needs: ["admin"], grows: whole.grows, mistake };
  }
}

function needsOf(kind: CallKind, machine: string, names: readonly Touched[]): Need[] {
  if (!Array.isArray(names)) throw new TypeError(`names must return an array, not ${kindOf(names)}`);
  const needs: Need[] = [];
  // Not `map`, which would skip an empty slot instead of rejecting it.
  for (const touched of names) needs.push(needOf(kind, machine, touched));
  return needs;
}

function needOf(kind: CallKind, machine: string, touched: Touched): Need {
  if (typeof touched === "string") return { machine, mode: modeOf(kind), name: touched, isPrefix: false };
  if (typeof touched !== "object" || touched === null) throw notAName(touched);
  if ("admin" in touched) return "admin";
  const isPrefix = "prefix" in touched;
  const name = "prefix" in touched ? touched.prefix : touched.name;
  if (typeof name !== "string") throw notAName(name);
  return { machine, mode: touched.mode === "read" ? "read" : modeOf(kind), name, isPrefix };
}

function notAName(value: unknown): TypeError {
  return new TypeError(`a name must be a string, not ${kindOf(value)}`);
}

function modeOf(kind: CallKind): "read" | "write" {
  return kind === "command" ? "write" : "read";
}

const UNRESTRICTED: readonly NamePattern[] = Object.freeze([Object.freeze({ ...EVERY_NAME })]);

/**
 * Builds a query's `ctx`. `onTimeRead` is called when the query reads the time, so its result can change without a log
 * entry. `onRightsRead` is called when it reads the caller's rights, so its result depends on the caller.
 */
export function queryContext(
  now: number,
  readable: readonly NamePattern[] = UNRESTRICTED,
  onTimeRead?: () => void,
  date?: number,
  onRightsRead?: (part: "rights") => void,
): QueryContext {
  const mayRead = (name: string): boolean => {
    onRightsRead?.("rights");
    return readable.some((granted) => covers(granted, { name, isPrefix: false }));
  };
  if (onTimeRead === undefined && onRightsRead === undefined) return { now, date, readable, mayRead };
  return {
    get now() {
      onTimeRead?.();
      return now;
    },
    get date() {
      if (date !== undefined) onTimeRead?.();
      return date;
    },
    get readable() {
      onRightsRead?.("rights");
      return readable;
    },
    mayRead,
  };
}
