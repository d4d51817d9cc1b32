/**
 * Keeps `startReplica`, `serve` and `dev` from opening secured data without a secret. `host/guard.ts` does so for
 * `open`, whose node can also run without a port.
 * @module
 */
import { lostSecret } from "../../kernel/auth/exposure.ts";
import type { Storage } from "../../kernel/protocol/storage.ts";
import type { ReplicaOptions } from "../../kernel/replica/setup/options.ts";
import type { GuardRecord } from "../../kernel/storage/file/secured.ts";

/**
 * Returns the function that updates the record, for when the node holds its directory. Only `fileStorage` has one.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function refuseLostSecret({ storage, secret, allowAnonymous = false }: ReplicaOptions): () => void {
  const { guardRecord, place = "" }: Storage & { readonly guardRecord?: GuardRecord } = storage;
  if (secret === undefined && !allowAnonymous && guardRecord?.read()?.allowAnonymous === false) throw lostSecret(place);
  return () => guardRecord?.write(secret === undefined || allowAnonymous ? undefined : { secrets: [], allowAnonymous });
}
