/**
 * Handles a machine version that is written as a spread of the one before, as in `{ ...v2, version: 3, previous: v2 }`.
 * The spread also copies `migrate` and `lowestVersion`, which were written for the step to version 2. This file
 * recognises such inherited parts, so that they are not applied to the wrong step.
 * @module
 */
import { isIdentity, isUnchanged, versionedInput } from "./call-version.ts";
import { chainOf } from "./chain.ts";
import type { AnyMachine, ClientParts } from "./definition.ts";

/** The default `migrate`. It is flagged, because coverage tools rewrite the source text that `isIdentity` checks. */
const keepState = /* @__PURE__ */ Object.assign((state: object) => state, { keepsState: true });

/** Records a machine's `version` and `previous`. A spread copies this field, which reveals what was spread. */
export const LINEAGE: unique symbol = /* @__PURE__ */ Symbol.for("viewstamp.lineage");

/** Adds `LINEAGE` to a machine with `previous`, and tags its `migrate`. `given` is the definition as written. */
export function withLineage(machine: AnyMachine, given: object): AnyMachine {
  const { name, version, since = version, previous } = machine;
  const source = Reflect.get(given, LINEAGE);
  // Each version tags its own copy, so a `migrate` that two versions both list explicitly does not look inherited.
  const { origin = machine.migrate } = Object(machine.migrate);
  const marks = { keepsState: isIdentity(machine.migrate), leadsTo: { name, version: since }, origin };
  const migrate = Object.assign(machine.migrate!.bind(machine), marks);
  return Object.assign(machine, { migrate, [LINEAGE]: source?.previous === previous ? source : { previous, version } });
}

/** Returns an error message if the machine got its `previous` from a spread, and so would skip a version. */
export function spreadMistake(machine: AnyMachine): string | undefined {
  const { name, version, since = version, previous } = machine;
  const source: number = Reflect.get(machine, LINEAGE)?.version ?? version;
  if (previous === undefined || source >= since) return undefined;
  return `version ${version} of machine "${name}" spreads version ${source} and inherits its previous, so data of version ${previous.version} would miss a migrate, and data of version ${source} would be refused. Set previous to the version before, or write "previous: undefined, migrate: undefined" to delete the old versions. If you mean to skip a version, write the definition without a spread`;
}

/**
 * True if this `migrate` was copied from an earlier version, and so has already been applied. That version may since
 * have been deleted from the chain, or another definition may have taken its number.
 */
function hasRun(migrate: unknown, previous: AnyMachine): boolean {
  const { leadsTo, origin } = Object(migrate);
  if (leadsTo?.name !== previous.name || leadsTo.version > previous.version) return false;
  const step = chainOf(previous).find(({ version }) => version === leadsTo.version);
  return (Object(step?.migrate).origin ?? origin) === origin;
}

/** Replaces a `migrate` or `lowestVersion` that the spread has copied. Only `previous` has been validated so far. */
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
