/**
 * The options for secrets, credentials and TLS. No message from here contains one of them.
 * @module
 */
import type { TlsOptions } from "../../transports/websocket.ts";
import { parseSecrets, type Secrets } from "../auth/secrets.ts";
import type { ClientCredential } from "../client/options.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { Arguments } from "./arguments.ts";
import { UsageError } from "./exit-codes.ts";
import type { OptionSpec, OptionSpecs } from "./option-spec.ts";
import { readTextFile } from "./text-file.ts";

function fileOption(help: string): OptionSpec {
  return { type: "string", value: "FILE", environment: true, help };
}

export const secretOptions: OptionSpecs = {
  "secret-file": {
    ...fileOption("read the cluster's secret from FILE; several go one per line, and the first signs"),
    replaces: "secret",
  },
  secret: {
    type: "string",
    environment: "only",
    replaces: "secret-file",
    help: "the cluster's secret; separate several with commas",
  },
};

export const credentialOptions: OptionSpecs = {
  "credential-file": {
    ...fileOption("read the credential from FILE, and again before it expires"),
    replaces: "credential",
  },
  credential: {
    type: "string",
    environment: "only",
    replaces: "credential-file",
    help: "the credential, for a cluster that has a secret",
  },
};

const caOption = fileOption("trust the PEM certificates in FILE instead of the system's");
const keyOption = fileOption("the PEM private key for --tls-cert");

export const nodeTlsOptions: OptionSpecs = {
  "tls-cert": fileOption("the PEM certificate chain to serve at a wss:// address"),
  "tls-key": keyOption,
  "tls-ca": caOption,
};

export const clientTlsOptions: OptionSpecs = {
  "tls-ca": caOption,
  "tls-cert": fileOption("a PEM client certificate, for a proxy that requires one"),
  "tls-key": keyOption,
};

/** `undefined` if no secret is set. @throws {UsageError | ViewstampError} */
export function secretsOf(args: Arguments, warn?: (text: string) => void): Secrets | undefined {
  const isFile = args.has("secret-file");
  if (!isFile && !args.has("secret")) return undefined;
  const source = isFile ? fileText(args, "secret-file") : args.label("secret");
  const warnings: string[] = [];
  const text = isFile ? readOption(args, "secret-file") : args.text("secret");
  const secrets = parseSecrets(text, source, (warning) => warnings.push(warning));
  const mistake = secrets.map(mistakeIn).find((one) => one !== undefined);
  if (mistake !== undefined) throw new UsageError(`${source} ${mistake}`);
  for (const warning of warnings) warn?.(warning);
  return secrets;
}

/** Each of these values would be accepted as a secret, but would differ from the secret of the other nodes. */
function mistakeIn(secret: string): string | undefined {
  if (/^["'[].*["'\]]$|^["'][\da-f]{64}$/.test(secret)) return "has quotes or brackets around a secret; remove them";
  if (/^(export )?\w*SECRET\s*[=:]/i.test(secret)) return "has a variable name before the secret; remove it";
  if (/\S{32}[\s;]+\S{32}/.test(secret)) return "has two secrets on one line; separate them with a comma";
  return /\S{32}\s+#/.test(secret) ? "has a comment after a secret; move it to its own line" : undefined;
}

/** `undefined` if no credential is set. @throws {UsageError | ViewstampError} */
export function credentialOf(args: Arguments): ClientCredential | undefined {
  if (args.has("credential")) return checkedCredential(args.text("credential"), args.label("credential"));
  if (!args.has("credential-file")) return undefined;
  const read = (): string => checkedCredential(readOption(args, "credential-file"), fileText(args, "credential-file"));
  let latest = read();
  return () => {
    try {
      latest = read();
    } catch {
      // The file is being replaced, or is a pipe that can be read only once.
    }
    return latest;
  };
}

/** The check keeps a secret that was given by mistake from being sent. */
function checkedCredential(text: string, source: string): string {
  const credential = text.trim().replace(/^(["'])(.*)\1$/, "$2");
  if (/^[\w-]+\.[\w-]+\.[\w-]*$/.test(credential)) return credential;
  const why = `${source} does not hold a credential (a JSON Web Token); issue one with "viewstamp credential"`;
  throw new ViewstampError("Unauthorized", why);
}

const TLS_REREAD_MS = 1000;

/**
 * Returns the current content of the `--tls-*` files, so that a renewed certificate is used without a restart.
 * `undefined` if none is set.
 * @throws {UsageError}
 */
export function tlsOf(args: Arguments): (() => TlsOptions) | undefined {
  if (args.has("tls-cert") !== args.has("tls-key"))
    throw new UsageError("--tls-cert and --tls-key must be given together");
  const given = (["cert", "key", "ca"] as const).filter((part) => args.has(`tls-${part}`));
  if (given.length === 0) return undefined;
  const read = (): TlsOptions => Object.fromEntries(given.map((part) => [part, readPem(args, part)]));
  let latest = read();
  let readAt = performance.now();
  return () => {
    if (performance.now() - readAt < TLS_REREAD_MS) return latest;
    readAt = performance.now();
    latest = read();
    return latest;
  };
}

function readPem(args: Arguments, part: "cert" | "key" | "ca"): string {
  const text = readOption(args, `tls-${part}`);
  const kind = part === "key" ? "PRIVATE KEY" : "CERTIFICATE";
  if (text.includes(`${kind}-----`)) return text;
  throw new UsageError(`${fileText(args, `tls-${part}`)} does not hold a ${kind.toLowerCase()} in PEM format`);
}

function readOption(args: Arguments, name: string): string {
  return readTextFile(args.text(name), fileText(args, name));
}

/** Names a file for a message, without the path if that looks like the secret itself. */
function fileText(args: Arguments, name: string): string {
  const path = args.text(name);
  const mayBeSecret = /[\w+-]{32}|=$|-----BEGIN/.test(path) || !/[./\\]|^.{0,31}$/.test(path);
  return mayBeSecret ? `the file named by ${args.label(name)}` : `${path} (${args.label(name)})`;
}
