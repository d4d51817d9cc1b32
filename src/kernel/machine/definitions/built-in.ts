/**
 * Lets a user's machine reuse parts of a built-in one, as in `previous: kv` or `...kv.commands`
 * (docs/guides/state-machines.md). The reused parts are pinned to a fixed built-in version. Otherwise, a new release
 * could change the behaviour or stored form of the user's machine without changing its version.
 * @module
 */

import { chainOf } from "./chain.ts";
import type { AnyMachine } from "./definition.ts";
import type { OwnParts, Parts } from "./parts.ts";
import { LINEAGE } from "./spread.ts";

type Fields = Readonly<Record<string, unknown>>;

/** The position of a function or object within a built-in machine's definition. */
interface Origin {
  /** The newest version of that built-in machine that users' machines may inherit. */
  readonly inherited: Parts;
  /** The part at the same position in another version, if that version has one. */
  readonly partIn: (version: Parts) => unknown;
}

const origins: WeakMap<object, Origin> = new WeakMap();

/** The calls of every version and revision of the built-in machines. */
const calls: WeakSet<object> = new WeakSet();

/** Maps each user's machine that was written for a built-in version older than `Origin.inherited` to that version. */
const pinned: WeakMap<object, Parts> = new WeakMap();

/** Adds `own` as non-enumerable properties, so that a user's spread of the machine does not copy them. */
export function withOwnParts<Machine extends AnyMachine>(machine: Machine, own: OwnParts): Machine {
  const descriptors = Object.fromEntries(
    Object.entries({ ...own, hasOwnParts: true }).map(([name, value]) => [name, { value }]),
  );
  return Object.freeze(Object.defineProperties({ ...machine }, descriptors));
}

/** Registers the exported version of a built-in machine. No later release may raise `inheritedVersion`. */
export function builtIn<Machine extends AnyMachine>(machine: Machine, inheritedVersion: number): Machine {
  const inherited = newestUpTo(chainOf(machine), inheritedVersion)!;
  const register = (part: unknown, partIn: Origin["partIn"]): void => {
    if (Object(part) === part) origins.set(part as object, { inherited, partIn });
  };
  register(machine, (version) => version);
  for (const [field, part] of Object.entries(machine))
    if (field !== "previous") register(part, (version) => version[field as keyof Parts]);
  for (const kind of ["commands", "queries"] as const)
    for (const [name, call] of Object.entries(machine[kind])) register(call, (version) => version[kind][name]);
  for (const { commands, queries } of chainOf(machine))
    for (const call of [...Object.values(commands), ...Object.values(queries)])
      for (const { handler } of [{ handler: call }, ...(call.revisions ?? [])]) calls.add(handler);
  return machine;
}

export function isBuiltInCall(call: object): boolean {
  return calls.has(call);
}

export function isBuiltIn(machine: AnyMachine): boolean {
  return origins.has(machine);
}

/** True if later releases may add versions to this built-in machine. False if users inherit its newest version. */
export function getsVersions(machine: AnyMachine): boolean {
  return machine.version > (origins.get(machine)?.inherited.version ?? machine.version);
}

/** Calls `define` with a copy of the definition whose reused built-in parts are replaced by their pinned versions. */
export function withInheritedParts(definition: Fields, define: (resolved: Fields) => AnyMachine): AnyMachine {
  const base = pinnedBase(definition);
  const resolve = (part: unknown): unknown => {
    const origin = origins.get(part as object);
    if (origin === undefined) return part;
    const { inherited, partIn } = origin;
    return partIn(base?.name === inherited.name ? base : inherited);
  };
  const resolveAll = (parts: Fields): Fields => {
    const resolved: Record<string, unknown> = { ...parts };
    for (const [name, part] of Object.entries(parts)) {
      if (!origins.has(part as object)) continue;
      resolved[name] = resolve(part);
      if (resolved[name] === undefined) delete resolved[name];
    }
    return resolved;
  };
  const resolved: Record<string | symbol, unknown> = { ...resolveAll(definition) };
  // The user wrote this `previous` explicitly, so it must not be mistaken for a `previous` copied by a spread.
  if (resolved["previous"] !== definition["previous"]) delete resolved[LINEAGE];
  for (const kind of ["commands", "queries"]) {
    const calls = resolved[kind];
    if (typeof calls === "object" && calls !== null && !Array.isArray(calls))
      resolved[kind] = resolveAll(calls as Fields);
  }
  const machine = define(resolved);
  if (base !== undefined) pinned.set(machine, base);
  return machine;
}

/**
 * Returns the built-in version that a user's machine was written for. For example, a version 2 with `previous: kv` was
 * written when `kv` was at version 1, so it and its successors use the parts of that version.
 */
function pinnedBase({ previous, version }: Fields): Parts | undefined {
  const inherited = origins.get(previous as object)?.inherited;
  if (inherited === undefined) return pinned.get(previous as object);
  if (Number(version) > inherited.version) return undefined;
  return newestUpTo(chainOf(previous as AnyMachine), Number(version) - 1);
}

function newestUpTo(chain: readonly Parts[], version: number): Parts | undefined {
  return chain.findLast((one) => one.version <= version);
}
