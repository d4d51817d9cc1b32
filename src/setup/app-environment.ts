/**
 * The options that `open` takes from the CLI's environment variables. No message from here contains a variable's value,
 * which may be a secret.
 * @module
 */
import { builtin } from "../../transports/builtin.ts";
import type { TlsOptions } from "../../transports/websocket.ts";
import { parseSecrets, type Secrets } from "../auth/secrets.ts";
import type { ClientCredential } from "../client/options.ts";
import { invalidOption, variableOf } from "../protocol/option-checks.ts";
import type { AppOptions } from "./app-client.ts";
import { systemClock } from "./clock.ts";

/** Files are read again after this time, so that a renewed certificate or credential needs no restart. */
const REREAD_MS = 1000;

interface DenoGlobal {
  readonly permissions?: { querySync?(what: { name: "env"; variable: string }): { readonly state: string } };
}

/** The variable of a CLI option, such as `secret-file`. An empty one counts as unset, as does one that Deno may not read. */
export function variable(option: string): string | undefined {
  const name = variableOf(option);
  const permission = (globalThis as { Deno?: DenoGlobal }).Deno?.permissions?.querySync?.({
    name: "env",
    variable: name,
  });
  if (permission !== undefined && permission.state !== "granted") return undefined;
  const value = globalThis.process?.env?.[name]?.trim();
  // A secret that failed to load must not start a node that admits everyone.
  if (value === "" && option.startsWith("secret"))
    throw invalidOption("secret", `${name} is set but empty; give it a value, or unset it`);
  return value || undefined;
}

/**
 * Fills in `cluster`, `secret` and `credential`.
 * @throws {ViewstampError} `InvalidOptions`
 */
export async function withEnvironment<Options extends Pick<AppOptions, "cluster" | "secret" | "credential">>(
  options: Options,
): Promise<Options> {
  return {
    ...options,
    cluster: options.cluster ?? variable("cluster"),
    secret: options.secret ?? (await secrets()),
    // A secret in the program wins over a credential that the shell has for the CLI.
    credential: options.credential ?? (options.secret === undefined ? await credential() : undefined),
  };
}

/** @throws {ViewstampError} `InvalidOptions` */
export async function tlsFromEnvironment(): Promise<(() => TlsOptions) | undefined> {
  const [cert, key, ca] = await Promise.all(["tls-cert", "tls-key", "tls-ca"].map(fileOf));
  if ((cert === undefined) !== (key === undefined))
    throw invalidOption("transport", `${variableOf("tls-cert")} and ${variableOf("tls-key")} must be set together`);
  if (cert === undefined && ca === undefined) return undefined;
  return () => ({ ...(cert && key && { cert: cert(), key: key() }), ...(ca && { ca: ca() }) });
}

async function secrets(): Promise<Secrets | undefined> {
  const source = await textOrFile("secret");
  return source && parseSecrets(source.read(), source.name);
}

async function credential(): Promise<ClientCredential | undefined> {
  const source = await textOrFile("credential");
  if (source === undefined) return undefined;
  const checked = (): string => {
    // The check keeps a secret that was given by mistake from being sent.
    const [, , token] = /^(["']?)([\w-]+\.[\w-]+\.[\w-]*)\1$/.exec(source.read().trim()) ?? [];
    if (token !== undefined) return token;
    throw invalidOption("credential", `${source.name} gives no JSON Web Token; issue one with "viewstamp credential"`);
  };
  const first = checked();
  return variable("credential") === undefined ? checked : first;
}

async function textOrFile(option: string): Promise<{ readonly name: string; read(): string } | undefined> {
  const fileOption = `${option}-file`;
  const text = variable(option);
  const read = await fileOf(fileOption);
  if (text === undefined) return read && { name: variableOf(fileOption), read };
  if (read !== undefined)
    throw invalidOption(option, `set only one of ${variableOf(option)} and ${variableOf(fileOption)}`);
  return { name: variableOf(option), read: () => text };
}

/** Returns a function that gives the current text of the file that a variable names. */
async function fileOf(option: string): Promise<(() => string) | undefined> {
  const path = variable(option);
  if (path === undefined) return undefined;
  const { readFileSync } = await builtin("fs");
  let text: string | undefined;
  let readAt = 0;
  const read = (): string => {
    if (text !== undefined && systemClock.now() - readAt < REREAD_MS) return text;
    readAt = systemClock.now();
    try {
      const bytes = readFileSync(path);
      // Windows PowerShell writes UTF-16. A file that is being replaced may be empty or missing for a moment.
      text = bytes.toString(bytes[0] === 0xff ? "utf16le" : "utf8").trimStart() || (text ?? "");
    } catch (error) {
      const { code = "unknown error" } = error as { readonly code?: string };
      if (text === undefined)
        throw invalidOption(option, `cannot read the file that ${variableOf(option)} names: ${code}`);
    }
    return text;
  };
  read();
  return read;
}
