/**
 * What a node needs from its runtime and has to load asynchronously: cryptography, and the limit on open files.
 * @module
 */
import { parseSecrets } from "../auth/secrets.ts";
import { loadSecurity, type Security } from "../auth/security.ts";
import { maxOpenFiles } from "./open-files.ts";

export interface Host {
  /** `undefined` without a secret. */
  readonly security?: Security | undefined;
  readonly maxOpenFiles?: number | undefined;
}

/**
 * `options` have not been validated yet.
 * @throws {ViewstampError} `InvalidOptions`
 */
export async function loadHost(options: { secret?: unknown; allowAnonymous?: unknown } | undefined): Promise<Host> {
  const { secret, allowAnonymous } = options ?? {};
  const security = secret === undefined ? undefined : await loadSecurity(parseSecrets(secret), allowAnonymous === true);
  return { security, maxOpenFiles: await maxOpenFiles() };
}
