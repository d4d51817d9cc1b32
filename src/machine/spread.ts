/**
 * Definitions of the form `{ ...v2, version: 3, previous: v2 }`. The spread also copies `migrate` and `lowestVersion`,
 * which were written for the step to version 2.
 * @module
 */
import { isUnchanged, versionedInput } from "./call-version.ts";
import type { AnyMachine, ClientParts } from "./definition.ts";

/** Marked here, because a tool that measures coverage would change its source. */
const keepState = /* @__PURE__ */ Object.assign((state: object) => state, { keepsState: true });

/** The definition is not checked yet, except for `previous`. */
export function successorOf(previous: AnyMachine, definition: AnyMachine): object {
  const { version, migrate, client } = definition;
  const isInherited = (partOf: (machine: AnyMachine) => unknown, from: AnyMachine | undefined): boolean =>
    from !== undefined && (partOf(from) === partOf(definition) || isInherited(partOf, from.previous));
  const keepsState = migrate === undefined || isInherited((one) => one.migrate, previous);
  const step = { ...definition, migrate: keepsState ? keepState : migrate };
  const lowestVersion: ClientParts["lowestVersion"] = (name, input) =>
    isUnchanged(step, name) ? versionedInput(previous, name, input) : { version, input };
  const inheritsLowest =
    client?.lowestVersion !== undefined && isInherited((one) => one.client?.lowestVersion, previous);
  return {
    ...definition,
    ...(keepsState && { migrate: keepState }),
    ...(inheritsLowest && { client: { ...client, lowestVersion } }),
  };
}
