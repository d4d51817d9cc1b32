/**
 * Chooses the machine version that a client names in each call. A cluster refuses a version that it does not run yet.
 * So the client names the oldest version that has the same definition of the call. A new client can then work before
 * the cluster is upgraded.
 * @module
 */

import { unlessThrown } from "../../util/unless-thrown.ts";
import { withoutIgnored } from "../checks/ignored-input.ts";
import type { AnyMachine, VersionedInput } from "./definition.ts";

type Versioned = Pick<AnyMachine, "version"> &
  Partial<Pick<AnyMachine, "since" | "commands" | "queries" | "previous" | "migrate" | "client">>;

/** True if the definition has a `since` below its `version`, and so also runs older versions. */
export function isEdited({ version, since = version }: Pick<AnyMachine, "version" | "since">): boolean {
  return since < version;
}

export function versionedInput(machine: Versioned, name: string, given: unknown): VersionedInput {
  const { client, version } = machine;
  const schema = isEdited(machine) ? (machine.commands?.[name] ?? machine.queries?.[name])?.schema : undefined;
  const input = schema === undefined ? given : withoutIgnored(schema, given);
  if (client?.lowestVersion !== undefined) return client.lowestVersion(name, input) ?? { version, input };
  let lowest = machine;
  while (isUnchanged(lowest, name)) lowest = lowest.previous as AnyMachine;
  return { version: lowest.since ?? lowest.version, input };
}

/** Returns the lowest version that any call needs; 0 if there are no calls, or if that depends on the input. */
export function lowestCallVersion(machine: AnyMachine): number {
  const names = Object.keys({ ...machine.commands, ...machine.queries });
  const versions = unlessThrown(() => names.map((name) => versionedInput(machine, name, undefined).version)) ?? [];
  return versions.length === 0 ? 0 : Math.min(...versions);
}

/**
 * True if the call is the same as in `previous`. Compares by identity, because equal source text may close over
 * different values. A `migrate` that converts the state, say from euros to cents, counts as changing every call.
 */
export function isUnchanged({ commands, queries, previous, migrate }: Versioned, name: string): boolean {
  return (
    previous !== undefined &&
    isIdentity(migrate) &&
    commands?.[name] === previous.commands[name] &&
    queries?.[name] === previous.queries[name]
  );
}

/** `(state) => state` as an arrow, a function or a method, without white space. */
const IDENTITY = /^(?:[\w$]*\()?([\w$]+)\)?(?:=>\1|(?:=>)?\{return\1;?\})$/;

/**
 * True if `migrate` returns its argument. Inspects the source text, because a client has no state to call it with. A
 * false negative is safe: calls are merely refused until the upgrade.
 */
export function isIdentity(migrate: unknown): boolean {
  return Object(migrate).keepsState ?? IDENTITY.test(String(migrate).replace(/\s/g, ""));
}
