/**
 * What a node needs from its runtime and has to load asynchronously: cryptography, and the limit on open files.
 * It also takes the runtime's checksum function, and its hook for promises.
 * @module
 */

import { builtin } from "../../../transports/builtin.ts";
import { parseSecrets, type Secrets } from "../../kernel/auth/secrets.ts";
import { makeSecurity, type Security } from "../../kernel/auth/security.ts";
import type { Host } from "../../kernel/replica/setup/host.ts";
import { offerNativeCrc32 } from "../../kernel/util/crc32.ts";
import { ignoreDroppedPromises } from "./dropped-promises.ts";
import { maxOpenFiles } from "./open-files.ts";
import { hostUptime } from "./uptime.ts";
import { verifyCredential } from "./verify-credential.ts";

export interface Platform extends Pick<Host, "security" | "passive" | "maxOpenFiles" | "uptime" | "thread"> {
  /** The memory that the node divides into shares, if that is less than the heap limit. */
  readonly heapBytes?: number | undefined;
  /** The memory of the container, if the node runs in a thread that cannot tell. */
  readonly memoryBytes?: number | undefined;
}

/**
 * `options` have not been validated yet.
 * @throws {ViewstampError} `InvalidOptions`
 */
export async function loadPlatform(
  options: { secret?: unknown; allowAnonymous?: unknown } | undefined,
): Promise<Platform> {
  const { secret, allowAnonymous } = options ?? {};
  const secrets = secret === undefined ? undefined : parseSecrets(secret);
  const security = secrets && (await loadSecurity(secrets, allowAnonymous === true));
  const nativeCrc32 = globalThis.process?.getBuiltinModule?.("node:zlib")?.crc32;
  if (nativeCrc32 !== undefined) offerNativeCrc32(nativeCrc32);
  ignoreDroppedPromises();
  return { security, maxOpenFiles: await maxOpenFiles(), uptime: hostUptime() };
}

/** Loads jose now, so that a broken installation fails at the start and not at the first client. */
export async function loadSecurity(secrets: Secrets, allowAnonymous: boolean): Promise<Security> {
  const { createHmac, timingSafeEqual } = builtin("crypto");
  await import("./token-library.ts");
  return makeSecurity(secrets, allowAnonymous, {
    hmac: (key, data) => createHmac("sha256", key).update(data).digest(),
    timingSafeEqual,
    verifyToken: verifyCredential,
  });
}
