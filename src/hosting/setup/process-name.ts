/**
 * How a worker names itself in the records of failed attempts.
 * @module
 */

interface Runtime {
  readonly Deno?: { readonly permissions: { querySync(permission: object): { readonly state: string } } };
  readonly process?: { readonly pid?: number; getBuiltinModule?(name: "node:os"): { hostname(): string } };
}

/** The host's name and the process id, where the runtime tells them without asking the user. */
export function processName(): string | undefined {
  const { Deno, process } = globalThis as unknown as Runtime;
  try {
    if (Deno && Deno.permissions.querySync({ name: "sys", kind: "hostname" }).state !== "granted") return undefined;
    const host = process?.getBuiltinModule?.("node:os").hostname();
    return host && `${host} ${process?.pid}`;
  } catch {
    return undefined;
  }
}
