/**
 * Parses the addresses of a cluster, for the library and the CLI. Lists come from environment variables, YAML files and
 * shells, so every spelling that has only one meaning is accepted.
 * @module
 */

import type { ViewstampError } from "../../protocol/errors.ts";
import { invalidOption } from "../../protocol/option-checks.ts";
import type { Transport } from "../../protocol/transport.ts";

/**
 * The addresses of one or more nodes: a string such as `"a=ws://host:7001,b=ws://host:7002"`, an array, or a record of
 * node id to address. The ids are optional. `host:port` and `http://` mean `ws://`, and `https://` means `wss://`.
 */
export type ClusterAddresses = string | readonly string[] | Readonly<Record<string, string>>;

/** One entry of a cluster list. */
export interface GivenAddress {
  readonly url: string;
  /** The node's id, if the list names it. */
  readonly id: string | undefined;
}

const EXAMPLE = "ws://127.0.0.1:7001";
const SCHEME = /^([a-z][\w+.-]*):\/\//i;
const WEB_SCHEMES: ReadonlyMap<string, string> = new Map([
  ["ws", "ws"],
  ["http", "ws"],
  ["wss", "wss"],
  ["https", "wss"],
]);

/**
 * Parses a list in which commas, semicolons or white space separate the entries. `option` names the list in errors.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function parseClusterList(text: string, option = "cluster"): GivenAddress[] {
  refusePassword(text, option);
  return checkedList(entriesOf(text, option), option);
}

/**
 * Parses a list in which every entry has an id, as nodes need it.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function parseNamedCluster(text: string, option = "cluster"): Record<string, string> {
  const entries = parseClusterList(text, option).map(({ id, url }): [string, string] => {
    if (id === undefined) throw invalid(`${option} must name each node, as in a=${url}`, { url });
    return [id, url];
  });
  return Object.fromEntries(entries);
}

/**
 * The entries of a `cluster` option in any of its forms, each checked against the transport.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function addressesOf(cluster: ClusterAddresses, transport?: Transport): GivenAddress[] {
  refusePassword(cluster, "cluster");
  const entries = typeof cluster === "string" ? entriesOf(cluster, "cluster") : entriesOfObject(cluster, transport);
  for (const { url } of entries) {
    const refusal = transport?.refusal?.(url);
    if (refusal !== undefined) throw invalid(`cluster: ${refusal}`, { url });
  }
  return checkedList(entries, "cluster");
}

/**
 * Returns one address in its standard form, with a scheme and without a trailing slash. `option` names it in errors.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function normalizeAddress(text: string, option = "cluster"): string {
  refusePassword(text, option);
  const given = unquoted(text.trim());
  const scheme = SCHEME.exec(given)?.[1];
  const rest = scheme === undefined ? given : given.slice(scheme.length + "://".length);
  const webScheme = WEB_SCHEMES.get(scheme?.toLowerCase() ?? "ws");
  const url = webScheme === undefined ? given : `${webScheme}://${rest.replace(/\/$/, "")}`;
  const problem = problemOf(rest, scheme !== undefined, url);
  if (problem === undefined) return url;
  throw invalid(`${option} has ${JSON.stringify(given)}, which ${problem}; an address looks like ${EXAMPLE}`, {
    url: given,
  });
}

/**
 * Must run before parsing: a password may contain separators, and a parse error would then quote a piece of it.
 * @throws {ViewstampError} `InvalidOptions`
 */
export function refusePassword(addresses: unknown, option: string): void {
  const texts = [addresses, ...(typeof addresses === "object" ? Object.values(addresses ?? {}) : [])].flat();
  if (texts.some((text) => (typeof text === "string" || text instanceof URL) && `${text}`.includes("@")))
    throw invalid(`${option} has an address with a user name or password; remove it and pass a credential instead`);
}

/** The spelling by which addresses are compared, or `undefined` if the value is not an address. */
export function canonicalUrl(url: unknown): string | undefined {
  if (typeof url !== "string" || !/^[a-z][\w+.-]*:\/\/[^/?#]/i.test(url)) return undefined;
  return URL.parse(url)?.href;
}

/**
 * Whether dialing an advertised address would drop TLS although the client was given only `wss://` addresses. That
 * happens behind a load balancer that terminates TLS. Such an address is never dialed, because the hello carries the
 * credential.
 */
export function leavesTls(given: readonly string[], advertised: string): boolean {
  const isEncrypted = (url: string): boolean => /^wss:/i.test(url);
  return given.every(isEncrypted) && !isEncrypted(advertised);
}

function problemOf(rest: string, hasScheme: boolean, url: string): string | undefined {
  const authority = rest.replace(/[/?#].*$/s, "");
  if (/["'`]/.test(rest)) return "has an unmatched quote";
  if (/\$[{(\w]|^%\w+%/.test(rest)) return "contains a variable that was not expanded";
  if (rest.includes("://")) return 'contains a second scheme (put a comma between addresses, and "=" after an id)';
  if (/^(wss?|https?):?\//i.test(rest)) return 'lacks the "://" after its scheme';
  if (/^[^[]*:.*:/.test(authority)) return "has more than one colon (write an IPv6 address in brackets)";
  if (/^(:\d*|\d*)$/.test(authority)) return "has no host";
  if (!hasScheme && !/:\d+$/.test(authority)) return 'has no port (if it is a node id, put "=" after it)';
  if (Number(/:(\d+)$/.exec(authority)?.[1]) > 65_535) return "has a port above 65535";
  return canonicalUrl(url) === undefined ? "is not a valid address" : undefined;
}

function entriesOfObject(cluster: unknown, transport: Transport | undefined): GivenAddress[] {
  if (typeof cluster !== "object" || cluster === null) {
    const forms = "a string, an array of addresses, or a record of node id to address";
    throw invalid(`cluster must be ${forms}, not ${String(cluster)}`);
  }
  return Object.entries(cluster).flatMap(([key, url]: [string, unknown]): GivenAddress[] => {
    const id = Array.isArray(cluster) ? undefined : key;
    if (typeof url !== "string")
      throw invalid(`cluster has ${String(url)} where it needs an address such as "${EXAMPLE}"`);
    // A custom transport may give `http://` or a comma its own meaning, so an address that it accepts is left alone.
    if (canonicalUrl(url) !== undefined && transport?.refusal?.(url) === undefined) return [{ id, url }];
    return id === undefined ? entriesOf(url, "cluster") : [{ id, url: normalizeAddress(url) }];
  });
}

function entriesOf(text: string, option: string): GivenAddress[] {
  // Strips the brackets of a JSON or YAML array. A list of IPv6 addresses also starts with `[`, but ends in a port.
  const list = unquoted(text.trim()).replace(/^\[(.*)\]$/s, "$1");
  const parts = list.split("=").map((piece) => piece.trim());
  return parts
    .join("=")
    .split(/[\s,;]+/)
    .filter((part) => part !== "")
    .map((part) => entryOf(unquoted(part), option));
}

function entryOf(part: string, option: string): GivenAddress {
  const [, id, address = part] = /^([^=:/?#]*)=(.*)$/.exec(part) ?? [];
  if (id === undefined) return { id, url: withFinalSlash(normalizeAddress(address, option), address) };
  const entry = `${option} has ${JSON.stringify(part)}`;
  if (/["'`]/.test(id)) throw invalid(`${entry}, which has an unmatched quote`);
  if (!/^[\w.-]{1,64}$/.test(id)) throw invalid(`${entry}: an id is 1 to 64 letters, digits, ".", "_" or "-"`);
  if (address === "" || /^[\w.-]*=/.test(address))
    throw invalid(`${entry}, which gives no address for ${id}; write it as ${id}=${EXAMPLE}`);
  return { id, url: normalizeAddress(address, option) };
}

/** An address without an id may be that of a proxy, for which `/cluster/` and `/cluster` are different paths. */
function withFinalSlash(url: string, given: string): string {
  return given.endsWith("/") && hasFinalSlash(`${url}/`) ? `${url}/` : url;
}

/** Whether a WebSocket address has a path, and one slash at its end. */
export function hasFinalSlash(url: string): boolean {
  return /^wss?:\/\/[^/]+\/.*[^/]\/$/.test(url);
}

/** Removes quotes that enclose the whole text. */
function unquoted(text: string): string {
  const [, quote, inner] = /^(["'])(.*)\1[\s,;]*$/s.exec(text) ?? [];
  return quote === undefined || inner === undefined || inner.includes(quote) ? text : unquoted(inner.trim());
}

function checkedList(entries: GivenAddress[], option: string): GivenAddress[] {
  if (entries.length === 0) throw invalid(`${option} is empty; give at least one address, such as ${EXAMPLE}`);
  const seen = new Set<string | undefined>();
  for (const { id, url } of entries) {
    if (id !== undefined && seen.has(id)) throw invalid(`${option} names ${id} twice`, { url });
    if (seen.has(canonicalUrl(url))) throw invalid(`${option} names ${url} twice`, { url });
    seen.add(id).add(canonicalUrl(url));
  }
  return entries;
}

function invalid(text: string, data: Readonly<Record<string, unknown>> = {}): ViewstampError {
  return invalidOption("cluster", text, data);
}
