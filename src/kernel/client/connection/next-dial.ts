/**
 * Chooses the address that a client dials next. The functions here are pure: `PrimaryFinder` passes in what it knows.
 * @module
 */

/** An address with a slow dial is dialed again after this long, because its route may have been broken only briefly. */
export const REDIAL_MS = 1000;
/** The minimum time between two requests for a relay to the same primary. */
const RELAY_REDIAL_MS = 250;
/** The maximum number of dials to one address that the transport has not completed, as during a slow DNS look-up. */
const MAX_DIALING = 2;
/** A long dial stops counting toward `MAX_DIALING` after this long, when a normal dial would have timed out. */
const LONG_COUNTS_MS = 1500;

/**
 * How the client last reached a primary. `direct`: at the address that the primary advertises. `relayed`: through
 * another node. `unknown`: neither so far, so the given addresses may be those of a load balancer.
 */
export type Route = "unknown" | "direct" | "relayed";

/** What the previous dials contribute to the next choice. */
export interface DialHistory {
  /** The round-robin positions in `DialState.known` and `DialState.given`. */
  readonly nextKnown: number;
  readonly nextGiven: number;
  readonly lastUrl: string | undefined;
  /** The address of the current connection, if that connection has ended since the last dial. */
  readonly lostUrl: string | undefined;
  /** When the current node was last asked for a relay to the primary of the newest view. */
  readonly relayAskedAt: number;
}

export interface DialState {
  readonly now: number;
  readonly route: Route;
  /** `known` has all addresses, and `given` those that the user gave. */
  readonly known: readonly string[];
  readonly given: readonly string[];
  /** The primary of the newest view, if one is known. `url` is absent if its address is unknown or has failed. */
  readonly primary: { readonly url: string | undefined } | undefined;
  readonly current: CurrentNode | undefined;
  readonly slowDials: readonly SlowDial[];
  /** Whether the last dial reached no node. */
  readonly hasDialFailed: boolean;
  readonly history: DialHistory;
}

interface SlowDial {
  readonly url: string;
  readonly since: number;
  readonly isDialing: boolean;
  /** True if the dial has an extended timeout, so that it keeps its place in a busy node's listen queue. */
  readonly isLong: boolean;
}

/** The node that the client is connected to. */
export interface CurrentNode {
  readonly url: string;
  /**
   * `primary`: the newest view names this node. `busy` and `deposed`: the view names it, but it has answered BUSY or
   * NOTPRIMARY. `other`: the view names another node, or none.
   */
  readonly role: "primary" | "busy" | "deposed" | "other";
  /**
   * The client sends nothing to a node that is not the primary, so only a new connection shows whether that node is
   * still alive.
   */
  readonly mayBeDead: boolean;
}

export interface Dial {
  /** `undefined` if no address is worth dialing now. */
  readonly url: string | undefined;
  /** Whether to ask the node to relay the connection to the primary. */
  readonly relay: boolean;
  readonly history: DialHistory;
}

/**
 * Prefers an address that leads to the primary, then a given address that may be a load balancer, then every address in
 * rotation.
 */
export function nextDial(state: DialState): Dial {
  const { now, known, given, current, history } = state;
  let { nextKnown, nextGiven } = history;
  let url = wayToPrimary(state);
  if (url === undefined && current === undefined && expectsRelay(state)) {
    // The same address is not dialed twice in a row, so the advertised addresses get every second dial.
    const balancer = given[nextGiven++ % given.length] as string;
    const isRepeated = balancer === history.lastUrl && history.lostUrl === undefined;
    if (!isRepeated && !isCrowded(state, balancer)) url = balancer;
  }
  const skipped = current === undefined || current.mayBeDead ? history.lostUrl : current.url;
  // The second round allows an address with a slow dial: several nodes may be behind it, and only one of them dead.
  for (let tried = 0; url === undefined && tried < 2 * known.length; tried++) {
    const one = known[nextKnown++ % known.length] as string;
    if (one !== skipped && !isCrowded(state, one) && (tried >= known.length || !isSlow(state, one))) url = one;
  }
  const relayAskedAt = url !== undefined && url === current?.url ? now : history.relayAskedAt;
  return {
    url,
    relay: expectsRelay(state) || isPrimaryOutOfReach(state),
    history: { nextKnown, nextGiven, lastUrl: url, lostUrl: undefined, relayAskedAt },
  };
}

/** The address that leads to the primary, directly or by a relay, unless that address is known to be useless now. */
export function wayToPrimary(state: DialState): string | undefined {
  const { now, route, primary, current, history } = state;
  if (current?.role === "busy" || current?.role === "deposed") return undefined;
  if (current !== undefined && isPrimaryOutOfReach(state)) {
    // After a direct connection, a failed dial suggests a dead primary, so a relay is requested less often.
    const isDue = now - history.relayAskedAt >= (route === "direct" ? REDIAL_MS : RELAY_REDIAL_MS);
    // The current node may have died silently, so after a failed dial to it, another address is tried.
    const hasJustFailed = state.hasDialFailed && history.lastUrl === current.url;
    return isDue && !hasJustFailed && !isSlow(state, current.url) ? current.url : undefined;
  }
  const url = route === "relayed" ? undefined : primary?.url;
  return url === undefined || url === current?.url || isSlow(state, url) || isCrowded(state, url) ? undefined : url;
}

/** Whether the nodes' own addresses are likely to be unreachable. A single address is often that of a load balancer. */
function expectsRelay({ route, given }: DialState): boolean {
  return route === "relayed" || (route === "unknown" && given.length === 1);
}

/** Whether the current node names a primary for which this client has no working address. */
function isPrimaryOutOfReach({ route, primary, current }: DialState): boolean {
  if (current === undefined || primary === undefined) return false;
  if (current.role === "primary" || current.role === "busy") return false;
  return route === "relayed" || primary.url === undefined || primary.url === current.url;
}

function isSlow({ slowDials, now }: DialState, url: string): boolean {
  return slowDials.some((dial) => dial.url === url && dial.since > now - REDIAL_MS);
}

/** True if `url` has too many unfinished dials. A second helps at a load balancer, but not at a node itself. */
function isCrowded({ slowDials, now, route }: DialState, url: string): boolean {
  const counts = (dial: SlowDial): boolean => dial.isDialing && !(dial.isLong && now - dial.since >= LONG_COUNTS_MS);
  return slowDials.filter((dial) => dial.url === url && counts(dial)).length >= (route === "direct" ? 1 : MAX_DIALING);
}
