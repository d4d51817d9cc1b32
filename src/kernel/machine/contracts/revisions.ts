/**
 * Lets a built-in call change its behaviour without a new version of its machine
 * (docs/internals/machines.md#revisions-of-a-built-in-call). Users' machines may extend the built-in one, so the higher
 * version numbers may be taken. Instead, the call has several *revisions*. The cluster's overall version, its
 * *feature level*, selects one.
 * @module
 */
import type { Parts, Revision } from "../definitions/parts.ts";

type CallsField = "commands" | "queries";
type HandlerIn<Field extends CallsField> = Parts[Field][string];

/**
 * Builds a call from its revisions, oldest first. Below the first revision's feature level the call is unknown, as it
 * is on older nodes. Calling the result directly runs the newest revision that has `isInherited`.
 */
export function revised<Call extends (...args: never[]) => unknown>(revisions: readonly Revision<Call>[]): Call {
  const { handler } = revisions.findLast(({ isInherited }) => isInherited) ?? revisions[0]!;
  return Object.freeze(Object.assign(handler.bind(undefined), handler, { revisions })) as unknown as Call;
}

/** Returns the call's handler at the cluster's feature level, or `undefined` if the call is unknown at that level. */
export function handlerOf<Field extends CallsField>(
  parts: Parts,
  field: Field,
  name: string,
  hasLevel: (featureLevel: number) => boolean,
): HandlerIn<Field> | undefined {
  const call = Object.hasOwn(parts[field], name) ? (parts[field][name] as HandlerIn<Field>) : undefined;
  if (call?.revisions === undefined) return call;
  return revisionsIn(parts, call).findLast(({ since }) => since === undefined || hasLevel(since))?.handler;
}

/** Returns the call's handlers for all feature levels, oldest first. Empty if the machine lacks the call. */
export function handlersOf<Field extends CallsField>(parts: Parts, field: Field, name: string): HandlerIn<Field>[] {
  if (!Object.hasOwn(parts[field], name)) return [];
  const call = parts[field][name] as HandlerIn<Field>;
  return call.revisions === undefined ? [call] : revisionsIn(parts, call).map(({ handler }) => handler);
}

function revisionsIn<Call extends HandlerIn<CallsField>>(parts: Parts, call: Call): readonly Revision<Call>[] {
  const revisions = call.revisions as readonly Revision<Call>[];
  return parts.hasOwnParts === true ? revisions : revisions.filter(({ isInherited }) => isInherited);
}
