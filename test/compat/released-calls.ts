// The calls of the built-in machines, as pin-calls.ts records them and released-calls.test.ts compares them.
import { join } from "node:path";
import { chainOf } from "../../src/kernel/machine/definitions/chain.ts";
import { root } from "../runtimes.ts";

export const RELEASED_CALLS = join(root, "test/compat/released-calls.json");

/** The paths of all fields that a valibot schema declares. */
function fieldsOf(schema, path: string): string[] {
  // The one lazy schema chooses between a put and a delete.
  const choices = [{}, { delete: true }].map((input) => schema.getter?.(input));
  const parts = [choices, schema.wrapped, schema.item, schema.items, schema.options, schema.pipe].flat();
  return [
    ...Object.entries(schema.entries ?? {}).flatMap(([name, field]) => [
      path + name,
      ...fieldsOf(field, `${path}${name}.`),
    ]),
    ...parts.filter((part) => part?.kind === "schema").flatMap((part) => fieldsOf(part, path)),
  ];
}

const linesOf = (kind: string, calls = {}) =>
  Object.entries(calls).map(([name, call]) =>
    [kind, name, ...new Set(fieldsOf(call.schema ?? call, "").sort())].join(" "),
  );

const sinceOf = ({ revisions }) => revisions?.[0].since;

/** By machine and version, a line for each call, with the fields of its input. */
export function callsOf({ builtInMachines, withSystem, gatewaySchemas, commitSchema }): Record<string, string[]> {
  const versions = builtInMachines.flatMap(chainOf).flatMap(({ name, version, commands, queries }) => {
    // A command that is unknown until the cluster has a feature level belongs to that level, not to the version.
    // So does each of its later revisions.
    const revisions = Object.entries(commands).flatMap(([command, call]) =>
      (sinceOf(call) ? call.revisions : [{ handler: call }]).map((revision) => ({ ...revision, command })),
    );
    const of = (level) =>
      revisions.flatMap(({ since, command, handler }) =>
        since === level ? linesOf("command", { [command]: handler }) : [],
      );
    const levels = new Set(revisions.flatMap(({ since }) => since ?? []));
    return [
      [`${name} ${version}`, [...of(undefined), ...linesOf("query", queries)].sort()],
      ...[...levels].map((level) => [`${name} ${version} at level ${level}`, of(level).sort()]),
    ];
  });
  // The system machine's versions share these schemas, so they describe its newest version only.
  const { name, version } = withSystem(builtInMachines).at(-1);
  const system = linesOf("command", { ...gatewaySchemas(), commit: commitSchema }).sort();
  return { ...Object.fromEntries(versions), [`${name} ${version}`]: system };
}
