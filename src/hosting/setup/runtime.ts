/**
 * The runtime that this process runs on.
 * @module
 */
import { ViewstampError } from "../../kernel/protocol/errors.ts";

type Versions = Readonly<Record<string, string | undefined>>;

/** The WebSocket server of older versions forms no cluster (1.3.14) or repeats frames under back-pressure (1.4.2). */
const MIN_BUN_VERSION = "1.4.4";

function processVersions(): Versions {
  return globalThis.process?.versions ?? {};
}

/** `"node 26.15.1"`, `"bun 1.4.5"` or `"deno 2.9.5"`. */
export function runtimeName(): string {
  const versions = processVersions();
  // Bun and Deno report a Node version too.
  const name = ["bun", "deno", "node"].find((one) => versions[one] !== undefined);
  return name === undefined ? "unknown" : `${name} ${versions[name]}`;
}

/**
 * Checks that this runtime can run a node that listens at `url`.
 * @throws {ViewstampError} `InvalidOptions`, with the version that is needed
 */
export function checkRuntimeForNode(url: string, { bun }: Versions = processVersions()): void {
  if (bun === undefined || !/^wss?:/i.test(url) || !isOlder(bun, MIN_BUN_VERSION)) return;
  throw new ViewstampError(
    "InvalidOptions",
    `Bun ${bun} cannot run a node because its WebSocket server is unreliable. Use Bun ${MIN_BUN_VERSION} or later (bun upgrade), Node or Deno`,
    { data: { runtime: `bun ${bun}`, needed: MIN_BUN_VERSION } },
  );
}

function isOlder(version: string, than: string): boolean {
  const needed = than.split(".").map(Number);
  const differences = version.split(".", 3).map((part, index) => Number.parseInt(part, 10) - needed[index]!);
  return (differences.find((difference) => difference !== 0) ?? 0) < 0;
}

interface Permission {
  readonly name: string;
  readonly kind?: string;
  readonly variable?: string;
}

interface DenoGlobal {
  readonly permissions?: { querySync?(permission: Permission): { readonly state: string } };
}

/** Never prompts. Other runtimes than Deno grant everything. */
export function isGranted(permission: Permission): boolean {
  const status = (globalThis as { Deno?: DenoGlobal }).Deno?.permissions?.querySync?.(permission);
  return status === undefined || status.state === "granted";
}

/** Otherwise Deno stops and prompts when `/proc` or `/sys` is read. */
export function hasEveryPermission(): boolean {
  return ["read", "write", "net", "env", "sys", "run", "ffi"].every((name) => isGranted({ name }));
}
