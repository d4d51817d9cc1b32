/**
 * The clients, which take turns with one lock, and the ledger to which each holder writes with its fencing token.
 * @module
 */
import { type ClusterLocks, connectLocks, type Fence, fence } from "viewstamp/locks";
import type { Write } from "../protocol.ts";
import type { Host, Network } from "./network.ts";
import { ADDRESSES, HOLD_MS, SESSION_TTL_MS } from "./settings.ts";

const SHOWN_WRITES = 4;

export const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

export class Ledger {
  /** Newest first. */
  writes: readonly Write[] = [];
  lastAccepted: Write | undefined;
  lastRefused: Write | undefined;
  readonly #fence: Fence = fence();

  write(by: string, token: number): void {
    const write = { by, token, isAccepted: this.#fence.allows("ledger", BigInt(token)) };
    if (write.isAccepted) this.#fence.check("ledger", BigInt(token));
    if (write.isAccepted) this.lastAccepted = write;
    else this.lastRefused = write;
    this.writes = [write, ...this.writes].slice(0, SHOWN_WRITES);
  }
}

export class Client {
  readonly name: string;
  /** The fencing token, while the client believes that it holds the lock. */
  token: number | undefined;
  /** The token of the client's latest grant, or 0. */
  lastToken = 0;
  readonly #network: Network;
  readonly #ledger: Ledger;
  readonly #granted: () => void;
  readonly #host: Host;
  readonly #locks: Promise<ClusterLocks>;
  /** Present while the client wants the lock. */
  #work: AbortController | undefined;

  constructor(name: string, network: Network, ledger: Ledger, granted: () => void) {
    this.name = name;
    this.#network = network;
    this.#ledger = ledger;
    this.#granted = granted;
    this.#host = network.host(name);
    this.#locks = connectLocks({
      cluster: ADDRESSES,
      transport: this.#host.transport,
      sessionTtlMs: SESSION_TTL_MS,
      // A client caches the lock whenever no other client wants it.
      cache: { minReuses: 0, idleMs: 60_000 },
      lazy: true,
      // The page reports outages, so the console need not.
      onTrouble: () => {},
    });
  }

  get wantsLock(): boolean {
    return this.#work !== undefined;
  }

  get isPaused(): boolean {
    return this.#network.paused.has(this.name);
  }

  start(): void {
    if (this.#work !== undefined) return;
    this.#work = new AbortController();
    void this.#takeTurns(this.#work.signal);
  }

  stop(): void {
    this.#work?.abort();
    this.#work = undefined;
  }

  pause(): void {
    this.#network.paused.add(this.name);
  }

  resume(): void {
    this.#network.paused.delete(this.name);
  }

  kill(): void {
    this.stop();
    this.resume();
    this.#host.crash();
    void this.#locks.then((locks) => locks.close());
  }

  async #takeTurns(signal: AbortSignal): Promise<void> {
    const locks = await this.#locks;
    while (!signal.aborted) {
      // An outage ends a request with an error. The client then asks again.
      if (this.isPaused || this.token !== undefined) await sleep(HOLD_MS / 10);
      else
        await locks.request("ledger", { signal }, ({ token }) => this.#use(Number(token))).catch(() => sleep(HOLD_MS));
    }
  }

  /** Ignores `lock.signal`. No check would help a process that is paused just after the check. */
  async #use(token: number): Promise<void> {
    this.token = token;
    this.lastToken = token;
    this.#granted();
    do await sleep(HOLD_MS);
    while (this.isPaused);
    this.#ledger.write(this.name, token);
    this.token = undefined;
  }
}
