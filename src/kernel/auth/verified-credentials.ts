/**
 * Caches the credentials that a node has verified lately. An HTTP caller sends its credential with every request, and
 * checking the signature costs more than the rest of the request. The cache is safe because a node's secrets never
 * change while it runs.
 * @module
 */
import { expiredText, type Principal } from "./credentials.ts";

/** The limit on the cached credentials' total length. Each has about a hundred characters or more. */
const MAX_LENGTH = 128 * 1024;

export class VerifiedCredentials {
  /** Oldest first. */
  readonly #known: Map<string, { readonly principal: Principal; readonly since: number }> = new Map();
  #length = 0;

  /** Misses if the clock was set back to before the verification, when the credential may not yet have been valid. */
  get(credential: string, wallNow: number): Principal | undefined {
    const known = this.#known.get(credential);
    if (known === undefined || wallNow < known.since) return undefined;
    return expiredText(known.principal, wallNow) === undefined ? known.principal : undefined;
  }

  add(credential: string, wallNow: number, principal: Principal): Principal {
    if (!this.#known.has(credential)) this.#length += credential.length;
    this.#known.set(credential, { principal, since: wallNow });
    for (const oldest of this.#known.keys()) {
      if (this.#length <= MAX_LENGTH) break;
      this.#known.delete(oldest);
      this.#length -= oldest.length;
    }
    return principal;
  }
}
