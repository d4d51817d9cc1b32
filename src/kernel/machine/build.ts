/**
 * Summarises what a node's code, its *build*, can do: which machine versions it supports, and which features they need.
 * Nodes compare these facts in the handshake and before an upgrade. They come from the machines' definitions alone, so
 * they never change while the node runs.
 * @module
 */
import type { MachineBuild } from "../protocol/machine.ts";
import { FEATURE_LEVELS } from "../protocol/machine-versions.ts";
import { declaresAllow } from "./definitions/allow.ts";
import { getsVersions } from "./definitions/built-in.ts";
import { isEdited } from "./definitions/call-version.ts";
import { definitionsOf } from "./definitions/chain.ts";
import type { AnyMachine } from "./definitions/definition.ts";
import type { Parts } from "./definitions/parts.ts";
import { digester } from "./digest.ts";
import type { Router } from "./router.ts";
import { hasIndexes } from "./state.ts";

export function buildOf(machines: readonly AnyMachine[], router: Router, passive: readonly string[]): MachineBuild {
  const runners = [...router.all.values()];
  const supported = runners.map(({ name, versions }) => ({ name, versions }));
  const all = runners.flatMap(({ chain }) => chain);
  const ofUsers = router.users.flatMap(({ chain }) => chain);
  const edited = machines.flatMap(definitionsOf).filter(isEdited);
  return {
    supported,
    users: router.users.map(({ name }) => name),
    releasedMachines: machines.filter(getsVersions).map(({ name }) => name),
    passive,
    edits: edited.map(({ name, since, version }) => ({ name, since: since!, version })),
    calendarVersions: all.flatMap(({ name, version, calendar }) => (calendar ? { name, version } : [])),
    levelledVersions: ofUsers.flatMap((parts) => {
      const level = levelNeededBy(parts);
      return level === 0 ? [] : { name: parts.name, version: parts.version, level };
    }),
    knownFaults: all.flatMap(({ name, version, knownFault: text }) => (text ? { name, version, text } : [])),
    replacesClock: ofUsers.some(({ checks }) => checks?.clock !== false),
    digester: () => digester(supported),
  };
}

/** Returns the lowest feature level that this version of a user's machine needs, or 0 if any level will do. */
function levelNeededBy(parts: Parts): number {
  if (declaresAllow(parts as unknown as AnyMachine)) return FEATURE_LEVELS.allow;
  return hasIndexes(parts) ? FEATURE_LEVELS.indexes : 0;
}
