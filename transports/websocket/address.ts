/**
 * The addresses of the WebSocket transport, and the origins of web pages.
 * @module
 */
import { unlessThrown } from "../../src/kernel/util/unless-thrown.ts";

export interface Address {
  /** Whether it is a `wss://` address. */
  readonly isSecure: boolean;
  /** A name or an IP address; IPv6 without brackets. */
  readonly host: string;
  /** 0 when listening: any free port. */
  readonly port: number;
  /** `/` when the address names none. */
  readonly path: string;
}

/** For error messages. */
export const ADDRESS_FORM = "ws://host:port or wss://host[:port]";

const shape = /^ws(s)?:\/\/(?:\[([0-9a-f:.]+)\]|([\w.-]+))(?::(\d{1,5}))?(\/[\w/.~%-]*)?$/i;

/**
 * `undefined` if `url` is not an address. `ws://` needs a port, because a missing one is far more likely than port 80.
 */
export function parseAddress(url: string): Address | undefined {
  const [, secure, ipv6, name, port = secure && "443", path = "/"] = shape.exec(url) ?? [];
  const host = ipv6 ?? name;
  if (host === undefined || port === undefined || Number(port) > 65_535) return undefined;
  // The listener would not recognize a path that the dialer normalizes, such as `/a/../b`.
  if (urlOf(url)?.pathname !== path) return undefined;
  return { isSecure: secure !== undefined, host, port: Number(port), path };
}

export function formatAddress({ isSecure, host, port, path }: Address): string {
  return `${isSecure ? "wss" : "ws"}://${host.includes(":") ? `[${host}]` : host}:${port}${path === "/" ? "" : path}`;
}

const originShape = /^(?!wss?:)[a-z][a-z\d+.-]*:\/\/[^\s/?#@*]+$/;

/**
 * Whether `text` is an origin exactly as a browser sends it: `https://app.example`, or `chrome-extension://…`. `null`
 * is excluded, because any page can have that origin in a sandboxed frame.
 */
export function isOrigin(text: unknown): boolean {
  if (typeof text !== "string" || !originShape.test(text)) return false;
  return !/^https?:/.test(text) || urlOf(text)?.origin === text;
}

/** `URL.canParse` is missing in Safari 16 and in older versions of workerd. */
function urlOf(text: string): URL | undefined {
  return unlessThrown(() => new URL(text));
}

const localOrigin = /^https?:\/\/(?:(?:[a-z\d-]+\.)*localhost|127(?:\.\d{1,3}){3}|\[::1\])(?::\d{1,5})?$/;

/** Whether the `origins` option admits a page of this origin. */
export function admitsOrigin(origins: ReadonlySet<string>, origin: string): boolean {
  return origins.has("*") || origins.has(origin) || (origins.has("localhost") && localOrigin.test(origin));
}
