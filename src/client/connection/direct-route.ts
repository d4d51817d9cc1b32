/**
 * Tries to reach the primary directly while the client is served through a relay.
 * @module
 */
import type { ServerMessage } from "../../protocol/client-messages.ts";
import type { Environment, Timer } from "../../protocol/environment.ts";
import type { Welcome } from "../../protocol/hello.ts";
import { type Identity, sameIdentity } from "../../protocol/view.ts";
import { backoffMs } from "../../util/backoff.ts";
import type { Link, LinkOwner } from "./link.ts";

export interface DirectRouteOptions {
  readonly environment: Environment;
  readonly primary: Identity;
  /** The addresses at which the primary may be reachable. There is at least one. */
  readonly urls: readonly string[];
  /** Returns `undefined` if the client cannot dial now. */
  readonly dial: (url: string, owner: LinkOwner) => Link | undefined;
  /** The primary has accepted a direct connection. */
  readonly ready: () => void;
}

/** Most relayed clients never reach the primary, and browsers throttle a page whose dials keep failing. */
const FIRST_RETRY_MS = 5000;
const MAX_RETRY_MS = 300_000;

type Attempt =
  | { readonly state: "dialing" | "ready"; readonly link: Link }
  | { readonly state: "waiting"; readonly timer: Timer }
  | { readonly state: "stopped" };

export class DirectRoute implements LinkOwner {
  readonly #options: DirectRouteOptions;
  #attempt: Attempt = { state: "stopped" };
  #failures = 0;

  constructor(options: DirectRouteOptions) {
    this.#options = options;
    this.#dial();
  }

  get isReady(): boolean {
    return this.#attempt.state === "ready";
  }

  /** Hands the direct connection to a new owner, if there is one. */
  take(owner: LinkOwner): Link | undefined {
    const attempt = this.#attempt;
    if (attempt.state !== "ready") return undefined;
    this.#attempt = { state: "stopped" };
    attempt.link.handOver(owner);
    return attempt.link;
  }

  stop(): void {
    const attempt = this.#attempt;
    this.#attempt = { state: "stopped" };
    if (attempt.state === "waiting") attempt.timer.cancel();
    else if (attempt.state !== "stopped") attempt.link.drop("not needed", true);
  }

  welcomed(_link: Link, welcome: Welcome): void {
    if (!sameIdentity(welcome.node, this.#options.primary)) this.#retry();
  }

  received(link: Link, message: ServerMessage): void {
    if (message.type !== "news" || this.isReady) return;
    link.settled();
    this.#attempt = { state: "ready", link };
    this.#options.ready();
  }

  ended(): void {
    this.#retry();
  }

  #dial(): void {
    const { urls, dial } = this.#options;
    const link = dial(urls[this.#failures % urls.length] as string, this);
    if (link === undefined) this.#retry();
    else this.#attempt = { state: "dialing", link };
  }

  #retry(): void {
    const { environment, urls } = this.#options;
    this.stop();
    const rounds = Math.floor(++this.#failures / urls.length);
    const options = { maxMs: MAX_RETRY_MS, jitter: environment.random() };
    const waitMs = rounds === 0 ? 0 : backoffMs(FIRST_RETRY_MS, rounds - 1, options);
    this.#attempt = { state: "waiting", timer: environment.setTimer(waitMs, () => this.#dial()) };
  }
}
