/**
 * A directory whose node has required a secret gets no port without one, until `allowAnonymous` lifts that.
 * @module
 */

import { createHash } from "node:crypto";
import { lostSecret } from "../../kernel/auth/exposure.ts";
import { parseSecrets } from "../../kernel/auth/secrets.ts";
import { type Guard, recordedGuard } from "../../kernel/storage/file/secured.ts";
import type { NodeSettings } from "./contract.ts";

export function guardOf({ secret, allowAnonymous = false }: NodeSettings["replica"]): Guard | undefined {
  const hash = (text: string): string => createHash("sha256").update(`viewstamp guard ${text}`).digest("hex");
  return secret === undefined ? undefined : { secrets: parseSecrets(secret).map(hash), allowAnonymous };
}

/** Any secret will do, because a deploy may replace a leaked one outright. */
export function keeps(own: Guard | undefined, had: Guard | undefined): boolean {
  return had === undefined || (own !== undefined && (had.allowAnonymous || !own.allowAnonymous));
}

export function requiresCredential(guard: Guard | undefined): boolean {
  return guard?.allowAnonymous === false;
}

/**
 * Where the node may listen, and what the next takeover must keep. Requires the directory's lock.
 * @throws {ViewstampError} `InvalidOptions` if the secret is lost, unless the node can do without its port
 */
export function guardedStart(
  { data, cluster, listen, replica, takeover }: NodeSettings,
  warn: (text: string) => void,
): { readonly guard: Guard | undefined; readonly listen: NodeSettings["listen"] } {
  const own = guardOf(replica);
  const had = recordedGuard(data);
  if (!requiresCredential(had) || keeps(own, had)) return { guard: own, listen };
  if (replica.allowAnonymous === true && takeover?.predatesGuard !== true) return { guard: own, listen };
  if (own !== undefined) {
    warn(
      `this process takes over the node of ${data} without allowAnonymous, because the node was secured after this process started. To admit anyone again, restart this process`,
    );
    return { guard: { ...own, allowAnonymous: false }, listen };
  }
  // The other processes that share the directory need a node, so a successor runs one without its port.
  if (cluster !== undefined || (listen !== undefined && takeover === undefined)) throw lostSecret(data);
  if (listen !== undefined) warn(`this process takes over without opening its port: ${lostSecret(data).message}`);
  return { guard: had, listen: undefined };
}
