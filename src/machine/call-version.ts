/**
 * The machine version in which a client sends a call. A cluster accepts the call once it runs that version.
 * @module
 */
import type { AnyMachine, VersionedInput } from "./definition.ts";

type Versioned = Pick<AnyMachine, "version"> &
  Partial<Pick<AnyMachine, "commands" | "queries" | "previous" | "client">>;

export function versionedInput(machine: Versioned, name: string, input: unknown): VersionedInput {
  const { client, version } = machine;
  if (client?.lowestVersion !== undefined) return client.lowestVersion(name, input) ?? { version, input };
  let lowest = machine;
  while (isUnchanged(lowest, name)) lowest = lowest.previous as AnyMachine;
  return { version: lowest.version, input };
}

/** Compares objects, because equal source text may close over different values. */
export function isUnchanged({ commands, queries, previous }: Versioned, name: string): boolean {
  return (
    previous !== undefined && commands?.[name] === previous.commands[name] && queries?.[name] === previous.queries[name]
  );
}
