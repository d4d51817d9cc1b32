/**
 * Recognises a call that needs the upgrade under way. Such a call is refused with `BUSY`, so that its client sends it
 * again. Executing it now would answer `WrongMachine` or `UnknownCommand`.
 * @module
 */
import { type Call, decodeCall } from "../../protocol/calls.ts";
import type { MachineVersion } from "../../protocol/machine.ts";
import { featureLevel, hasFeature, SYSTEM_MACHINE, versionOf } from "../../protocol/machine-versions.ts";
import type { Uses } from "../components.ts";

export const UPGRADING = "the cluster is upgrading to the machine version that this call needs";

export function awaitsUpgrade(
  { state, config, options }: Uses<"state">,
  body: Uint8Array,
  coming: readonly MachineVersion[] | undefined,
): boolean {
  if (coming === undefined) return false;
  // Clients rely on the features of the floor, to which older data switches at once.
  const floor = featureLevel(options.floorVersions ?? []);
  if (featureLevel(state.versions) < floor && floor <= featureLevel(coming)) return true;
  const outer = callIn(body);
  // The HTTP API wraps a call in one of the system machine, which would store the failure under the idempotency key.
  const wrapped: unknown = outer?.machine === SYSTEM_MACHINE && Object(outer.input).body;
  return [outer, wrapped instanceof Uint8Array ? callIn(wrapped) : undefined].some((call) => {
    if (call === undefined) return false;
    const [from, to] = [versionOf(state.versions, call.machine), versionOf(coming, call.machine)];
    const isBuiltIn = versionOf(options.floorVersions ?? [], call.machine) > 0;
    // A program expects the migrated state once it has opened a single node, also in the calls that it has not changed.
    const expectsNewest = config.view?.acceptors.length === 1 && !isBuiltIn;
    // Any call of a user's machine may read its subject.
    if (expectsNewest && hasFeature(coming, "subjects") && !hasFeature(state.versions, "subjects")) return true;
    const needed = expectsNewest ? Math.max(to, call.version) : call.version;
    return from < needed && needed <= to;
  });
}

function callIn(body: Uint8Array): Call | undefined {
  try {
    return decodeCall(body);
  } catch {
    // The machine answers a malformed call.
    return undefined;
  }
}
