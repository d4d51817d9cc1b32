/**
 * Binds a server to an address, and explains why that failed.
 * @module
 */

import type { Server } from "node:net";
import { ViewstampError } from "../../src/kernel/protocol/errors.ts";
import { invalidOption } from "../../src/kernel/protocol/option-checks.ts";
import { lacksPermission } from "../../src/kernel/protocol/permission-errors.ts";
import type { ListenOptions } from "../../src/kernel/protocol/transport.ts";
import { backoffMs } from "../../src/kernel/util/backoff.ts";
import { unlessThrown } from "../../src/kernel/util/unless-thrown.ts";
import { type Address, formatAddress } from "./address.ts";
import { lookUp, lookUpFailure, netDenial } from "./dns.ts";

/** A Kubernetes pod's name resolves within seconds to a minute. A name that takes this long is probably mistyped. */
const MAX_DNS_WAIT_MS = 300_000;
const WARN_EVERY_MS = 30_000;
/** After a failover all clients dial at once, and a dropped SYN costs a second or more. The kernel may cap this. */
const BACKLOG = 16_384;

/** @throws {ViewstampError} `AddressInUse`, `InvalidOptions`, or `Closed` if `options.signal` ends the wait for DNS */
export async function bind(server: Server, address: Address, options: ListenOptions): Promise<void> {
  const host = await ownIp(address, options);
  checkPermission(host, address);
  if (isLoopback(host) && !isLoopback(address.host)) options.warn?.(loopbackText(address, host));
  return new Promise((resolve, reject) => {
    const fail = (error: NodeJS.ErrnoException): void => reject(bindFailure(address, error));
    server.once("error", fail);
    server.listen({ host, port: address.port, backlog: BACKLOG }, () => {
      server.off("error", fail);
      resolve();
    });
  });
}

/** `undefined` unless the server listens on a port. */
export function boundAddress(server: Server): string | undefined {
  const found = server.address();
  if (typeof found !== "object" || found === null) return undefined;
  return `${found.address.includes(":") ? `[${found.address}]` : found.address}:${found.port}`;
}

interface DenoGlobal {
  readonly permissions: { requestSync(permission: { name: "net"; host: string }): { readonly state: string } };
}

/** Deno's `listen` would throw in a later tick, where no caller can catch the error. */
function checkPermission(ip: string, address: Address): void {
  const host = `${ip.includes(":") ? `[${ip}]` : ip}:${address.port}`;
  // Deno cannot parse every address here, such as one with a zone.
  const permission = unlessThrown(() =>
    (globalThis as { Deno?: DenoGlobal }).Deno?.permissions.requestSync({ name: "net", host }),
  );
  if (permission?.state === "denied")
    throw invalidOption("listen", `cannot listen at ${formatAddress(address)}: ${netDenial(host)}`);
}

async function ownIp(address: Address, { signal, warn }: ListenOptions): Promise<string> {
  const url = formatAddress(address);
  const advice = `check the name, or listen at ${everyInterface(address)} (listen, --listen)`;
  const began = performance.now();
  for (let attempt = 0, warnings = 0; !signal?.aborted; attempt++) {
    try {
      const [first] = await lookUp(address.host);
      if (!signal?.aborted) return first!.address;
    } catch (cause) {
      const waitedMs = performance.now() - began;
      const failure = lookUpFailure(address.host, cause);
      if (lacksPermission(failure)) throw invalidOption("listen", `cannot listen at ${url} because ${failure}`);
      if (signal === undefined || waitedMs >= MAX_DNS_WAIT_MS) {
        const text = `cannot listen at ${url} because ${failure}: ${advice}`;
        throw new ViewstampError("InvalidOptions", text, { cause, data: { url } });
      }
      if (waitedMs >= warnings * WARN_EVERY_MS && !signal.aborted) {
        warnings++;
        warn?.(`waiting for this node's own name to resolve: ${failure}. If this goes on, ${advice}`);
      }
      await pause(backoffMs(100, attempt, { maxMs: 1_000 }), signal);
    }
  }
  throw new ViewstampError("Closed", `the node was stopped before it could listen at ${url}`);
}

function isLoopback(host: string): boolean {
  return /^(127(\.\d+){3}|::1|(.+\.)?localhost\.?)$/i.test(host);
}

/** Debian and Ubuntu give a machine's own name the address 127.0.1.1. */
function loopbackText(address: Address, ip: string): string {
  return (
    `other machines cannot reach this node, because its name "${address.host}" resolves to the loopback address ${ip} ` +
    `here (see /etc/hosts): listen at ${everyInterface(address)} (listen, --listen, VIEWSTAMP_LISTEN)`
  );
}

function pause(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, signal.aborted ? 0 : ms);
    signal.addEventListener("abort", end);
  });
}

function bindFailure(address: Address, cause: NodeJS.ErrnoException): ViewstampError {
  const url = formatAddress(address);
  const details = { cause, data: { url } };
  if (cause.code === "EADDRINUSE") {
    const text = `${url} is in use: stop the process that listens there, or choose another port`;
    return new ViewstampError("AddressInUse", text, details);
  }
  const advice =
    cause.code === "EADDRNOTAVAIL"
      ? "it is not an address of this machine. If others reach this node at that address, " +
        `listen at ${everyInterface(address)} (listen, --listen)`
      : "use an address of this machine and a port that this user may open";
  const text = `cannot listen at ${url} (${cause.code ?? cause.message}): ${advice}`;
  return new ViewstampError("InvalidOptions", text, details);
}

function everyInterface(address: Address): string {
  return formatAddress({ ...address, host: "0.0.0.0" });
}
