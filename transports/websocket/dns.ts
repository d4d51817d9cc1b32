/**
 * DNS look-ups for dials. A slow resolver delays the first connection to a host, but not a reconnection or a failover.
 * @module
 */
import type { LookupAddress } from "node:dns";
import { builtin } from "../builtin.ts";

type Addresses = readonly LookupAddress[];

/** A look-up that takes longer than this is answered with the host's last known addresses. */
const SLOW_MS = 250;
/** Nodes send clients further host names, so the table needs a bound. */
const MAX_HOSTS = 256;

export class Resolver {
  readonly #known = new Map<string, Addresses>();
  /** Dials share a look-up in progress, because each one occupies a thread of the pool that also writes the log. */
  readonly #running = new Map<string, Promise<Addresses>>();

  /** `hints` are the flags of `getaddrinfo`. */
  resolve(host: string, hints: number): Promise<Addresses> {
    const running = this.#running.get(host) ?? this.#start(host, hints);
    this.#running.set(host, running);
    return running;
  }

  #start(host: string, hints: number): Promise<Addresses> {
    return new Promise((resolve, reject) => {
      const known = this.#known.get(host);
      const slow = known && setTimeout(() => resolve(known), SLOW_MS);
      const finish = (addresses: Addresses | undefined, error?: unknown): void => {
        clearTimeout(slow);
        this.#running.delete(host);
        this.#known.delete(host);
        if (this.#known.size >= MAX_HOSTS) this.#known.clear();
        if (addresses === undefined) return reject(error);
        this.#known.set(host, addresses);
        resolve(addresses);
      };
      // ENOTFOUND is an answer: the name is gone. Any other failure reveals nothing about the host.
      lookUp(host, hints).then(finish, (error) => finish(error?.code === "ENOTFOUND" ? undefined : known, error));
    });
  }
}

/** Resolves to at least one address. */
export async function lookUp(host: string, hints = 0): Promise<Addresses> {
  const dns = builtin("dns");
  return new Promise((resolve, reject) => {
    dns.lookup(host, { all: true, hints }, (error, addresses) => (error ? reject(error) : resolve(addresses)));
  });
}

export function lookUpFailure(host: string, error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException;
  // Deno reports a missing permission here only by this code.
  const isDenied = code === "EPERM" && "Deno" in globalThis;
  return `the DNS look-up of "${host}" failed (${isDenied ? netDenial(host) : (code ?? message)})`;
}

/** In the words that Deno uses elsewhere. */
export function netDenial(host: string): string {
  return `Requires net access to "${host}", run again with the --allow-net flag`;
}
