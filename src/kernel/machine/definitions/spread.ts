/**
 * Handles a machine version that is written as a spread of the one before, as in `{ ...v2, version: 3, previous: v2 }`.
 * The spread also copies `migrate` and `lowestVersion`, which were written for the step to version 2. This file
 * recognises such inherited parts, so that they are not applied to the wrong step.
 * @module
 */
import { isIdentity, isUnchanged, versionedInput } from "./call-version.ts";
import { chainOf } from "./chain.ts";
import type { AnyMachine, ClientParts } from "./definition.ts";

/**
 * The default `migrate`. It has a flag, because a coverage tool would change the source by which it could be
 * recognised.
 */
const keepState = /* @__PURE__ */ Object.assign((state: object) => state, { keepsState: true });

/** A spread copies this field too, and so tells which version it was made from. */
export const LINEAGE: unique symbol = /* @__PURE__ */ Symbol.for("viewstamp.lineage");

/** Completes a machine that has `previous` and `migrate`. `given` is its definition as written. */
export function withLineage(machine: AnyMachine, given: object): AnyMachine {
  const { name, version, since = version, previous } = machine;
  const source = Reflect.get(given, LINEAGE);
  // Each version has its own copy, so a function that two versions both name is not mistaken for an inherited one.
  const { origin = machine.migrate } = Object(machine.migrate);
  const marks = { keepsState: isIdentity(machine.migrate), leadsTo: { name, version: since }, origin };
  const migrate = Object.assign(machine.migrate!.bind(machine), marks);
  return Object.assign(machine, { migrate, [LINEAGE]: source?.previous === previous ? source : { previous, version } });
}

/** Why a version that has inherited its `previous` is refused; `undefined` for any other. */
export function spreadMistake(machine: AnyMachine): string | undefined {
  const { name, version, since = version, previous } = machine;
  const source: number = Reflect.get(machine, LINEAGE)?.version ?? version;
  if (previous === undefined || source >= since) return undefined;
  return `version ${version} of machine "${name}" spreads version ${source} and inherits its previous, so data of version ${previous.version} would miss a migrate, and data of version ${source} would be refused. Set previous to the version before, or write "previous: undefined, migrate: undefined" to delete the old versions. If you mean to skip a version, write the definition without a spread`;
}

/**
 * Whether this `migrate` was already applied on the way to `previous`. The version that it leads to may have been
 * deleted from the chain, or another definition may have taken its number.
 */
function hasRun(migrate: unknown, previous: AnyMachine): boolean {
  const { leadsTo, origin } = Object(migrate);
  if (leadsTo?.name !== previous.name || leadsTo.version > previous.version) return false;
  const step = chainOf(previous).find(({ version }) => version === leadsTo.version);
  return (Object(step?.migrate).origin ?? origin) === origin;
}

/** The definition is not checked yet, except for `previous`. */
export function successorOf(previous: AnyMachine, definition: AnyMachine): object {
  const { version, since = version, migrate, client } = definition;
  const isInherited = (from: AnyMachine | undefined): boolean =>
    from !== undefined && (from.client?.lowestVersion === client?.lowestVersion || isInherited(from.previous));
  const step = { ...definition, migrate: migrate === undefined || hasRun(migrate, previous) ? keepState : migrate };
  const lowestVersion: ClientParts["lowestVersion"] = (name, input) =>
    isUnchanged(step, name) ? versionedInput(previous, name, input) : { version: since, input };
  const inheritsLowest = client?.lowestVersion !== undefined && isInherited(previous);
  return inheritsLowest ? { ...step, client: { ...client, lowestVersion } } : step;
}
