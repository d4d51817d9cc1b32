/**
 * Derives from the `names` and `grows` of a call which rights it needs, and whether the quota applies.
 * @module
 */
import { type CallAccess, covers, EVERY_NAME, type NamePattern, type Need } from "../protocol/access.ts";
import type { Call } from "../protocol/calls.ts";
import type { QueryContext, Touched } from "./definition.ts";
import { issueText, parseInput } from "./input.ts";
import type { Handler, Parts } from "./parts.ts";
import { handlersOf } from "./revisions.ts";

export type CallKind = "command" | "query";

/** Schema libraries quote the input in their messages, and a refusal must fit in one short message. */
const MAX_ISSUE_LENGTH = 1000;

/** What a call needs when it declares no names. */
function wholeMachine(kind: CallKind, machine: string): CallAccess {
  return { needs: [{ ...EVERY_NAME, machine, mode: modeOf(kind) }], grows: kind === "command" };
}

/**
 * An upgrade may be executed between this check and the call, so the call needs what any of `versions` asks for.
 * Never throws.
 */
export function accessOf(kind: CallKind, call: Call, versions: readonly Parts[]): CallAccess {
  const each = versions.flatMap((parts) => {
    const revisions = handlersOf(parts, kind === "command" ? "commands" : "queries", call.name);
    return declaredByAny(kind, call, revisions) ?? [];
  });
  const [first] = each;
  if (first === undefined) return wholeMachine(kind, call.machine);
  // A version that refuses the input never runs its handler.
  const valid = each.filter(({ invalid }) => invalid === undefined);
  if (valid.length <= 1) return valid[0] ?? first;
  return {
    ...valid.at(-1),
    needs: valid.flatMap(({ needs }) => needs),
    grows: valid.some(({ grows }) => grows),
  };
}

/** Revisions that accept the input declare the same. If none accepts it, the newest one says why. */
function declaredByAny(kind: CallKind, call: Call, revisions: readonly Handler<never>[]): CallAccess | undefined {
  let refused: CallAccess | undefined;
  for (let at = revisions.length - 1; at >= 0; at--) {
    const access = declared(kind, call, revisions[at]!);
    if (access.invalid === undefined) return access;
    refused ??= access;
  }
  return refused;
}

function declared(kind: CallKind, call: Call, handler: Handler<never>): CallAccess {
  const { schema, names, grows, reserve, additions, reads } = handler;
  const whole = wholeMachine(kind, call.machine);
  try {
    const parsed = parseInput(schema, call.input);
    if ("issue" in parsed) {
      const text = issueText(`${call.machine}.${call.name}`, parsed.issue).slice(0, MAX_ISSUE_LENGTH);
      return { ...whole, invalid: { machine: call.machine, text } };
    }
    const needs = names === undefined ? whole.needs : names(parsed.value).map((one) => needOf(kind, call.machine, one));
    return {
      needs,
      grows: whole.grows && (typeof grows === "function" ? grows(parsed.value) : grows) !== false,
      ...(reserve && { reserve }),
      ...(reads && { reads: reads(parsed.value) }),
      ...(additions && { additions: additions(parsed.value, needs) }),
    };
  } catch {
    // If `names` or `grows` throws, the call needs the admin right.
    return { needs: ["admin"], grows: whole.grows };
  }
}

function needOf(kind: CallKind, machine: string, touched: Touched): Need {
  if (typeof touched === "string") return { machine, mode: modeOf(kind), name: touched, isPrefix: false };
  if ("admin" in touched) return "admin";
  const isPrefix = "prefix" in touched;
  const name = "prefix" in touched ? touched.prefix : touched.name;
  if (typeof name !== "string") throw new TypeError("a name must be a string");
  return { machine, mode: touched.mode === "read" ? "read" : modeOf(kind), name, isPrefix };
}

function modeOf(kind: CallKind): "read" | "write" {
  return kind === "command" ? "write" : "read";
}

const UNRESTRICTED: readonly NamePattern[] = Object.freeze([Object.freeze({ ...EVERY_NAME })]);

/**
 * `onTimeRead` tells a subscription that its result can change without a log entry, and
 * `onRightsRead` that it depends on the caller.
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
