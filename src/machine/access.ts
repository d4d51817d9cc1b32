/**
 * Turns the `names` and `grows` that a call declares into the rights and the room that it needs.
 * @module
 */
import { type CallAccess, covers, EVERY_NAME, type NamePattern, type Need } from "../protocol/access.ts";
import type { Call } from "../protocol/calls.ts";
import type { QueryContext, Touched } from "./definition.ts";
import { parseInput } from "./input.ts";
import type { Handler, Parts } from "./parts.ts";

export type CallKind = "command" | "query";

/** What a call needs when nothing narrower is known. */
export function wholeMachine(kind: CallKind, machine: string): CallAccess {
  return { needs: [{ ...EVERY_NAME, machine, mode: modeOf(kind) }], grows: kind === "command" };
}

/**
 * An upgrade may be executed between this check and the call, so the call needs what any of `versions` asks for.
 * Never throws.
 */
export function accessOf(kind: CallKind, call: Call, versions: readonly Parts[]): CallAccess {
  const each = versions.flatMap((parts) => {
    const calls = kind === "command" ? parts.commands : parts.queries;
    const handler = Object.hasOwn(calls, call.name) ? calls[call.name] : undefined;
    return handler === undefined ? [] : (declared(kind, call, handler) ?? []);
  });
  if (each.length === 0) return wholeMachine(kind, call.machine);
  return { needs: each.flatMap(({ needs }) => needs), grows: each.some(({ grows }) => grows) };
}

/** `undefined` if this version refuses the input, and so never runs the handler. */
function declared(kind: CallKind, call: Call, { schema, names, grows }: Handler<never>): CallAccess | undefined {
  const whole = wholeMachine(kind, call.machine);
  try {
    const parsed = parseInput(schema, call.input);
    if ("issue" in parsed) return undefined;
    return {
      needs: names === undefined ? whole.needs : names(parsed.value).map((one) => needOf(kind, call.machine, one)),
      grows: whole.grows && (typeof grows === "function" ? grows(parsed.value) : grows) !== false,
    };
  } catch {
    // A declaration that fails might have asked for anything.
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

/** `onTimeRead` tells a subscription that its result can change without a log entry. */
export function queryContext(
  now: number,
  readable: readonly NamePattern[] = UNRESTRICTED,
  onTimeRead?: () => void,
): QueryContext {
  const mayRead = (name: string): boolean => readable.some((granted) => covers(granted, { name, isPrefix: false }));
  if (onTimeRead === undefined) return { now, readable, mayRead };
  return {
    get now() {
      onTimeRead();
      return now;
    },
    readable,
    mayRead,
  };
}
