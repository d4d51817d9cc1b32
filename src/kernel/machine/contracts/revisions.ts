/**
 * Lets a built-in call change its behaviour without a new version of its machine
 * (docs/internals/machines.md#revisions-of-a-built-in-call). Users' machines that extend a built-in one have taken the
 * version numbers above it. So such a call has several *revisions*, and the cluster's feature level, its overall
 * version, selects one.
 * @module
 */
import type { Parts, Revision } from "../definitions/parts.ts";

type CallsField = "commands" | "queries";
type HandlerIn<Field extends CallsField> = Parts[Field][string];

/**
 * A call with these revisions, oldest first. Before the first one's level the call is unknown, as it is to the nodes
 * of earlier releases. A user's code that calls the result directly gets the newest inherited revision.
 */
export function revised<Call extends (...args: never[]) => unknown>(revisions: readonly Revision<Call>[]): Call {
  const { handler } = revisions.findLast(({ isInherited }) => isInherited) ?? revisions[0]!;
  return Object.freeze(Object.assign(handler.bind(undefined), handler, { revisions })) as unknown as Call;
}

/** The handler that runs a call in a cluster with these feature levels; `undefined` if the call is unknown there. */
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

/** The handlers that run a call at some feature level, oldest first; none if the machine lacks the call. */
export function handlersOf<Field extends CallsField>(parts: Parts, field: Field, name: string): HandlerIn<Field>[] {
  if (!Object.hasOwn(parts[field], name)) return [];
  const call = parts[field][name] as HandlerIn<Field>;
  return call.revisions === undefined ? [call] : revisionsIn(parts, call).map(({ handler }) => handler);
}

function revisionsIn<Call extends HandlerIn<CallsField>>(parts: Parts, call: Call): readonly Revision<Call>[] {
  const revisions = call.revisions as readonly Revision<Call>[];
  return parts.hasOwnParts === true ? revisions : revisions.filter(({ isInherited }) => isInherited);
}
