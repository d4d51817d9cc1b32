/**
 * Reads the secret, the credential and the TLS files, for `open` and for the CLI. No message from here contains one.
 * @module
 */
import type { TlsOptions } from "../../../transports/websocket/options.ts";
import { parseWrittenSecrets, type Secrets } from "../../kernel/auth/secrets.ts";
import type { ClientCredential } from "../../kernel/client/options.ts";
import { type ErrorCode, ViewstampError } from "../../kernel/protocol/errors.ts";
import { invalidOption } from "../../kernel/protocol/option-checks.ts";
import { systemClock } from "../../kernel/time/clock.ts";
import { unlessThrown } from "../../kernel/util/unless-thrown.ts";
import { type Files, readTextFile } from "./text-file.ts";

/** The environment of `open`, or the flags, variables and config file of the CLI. Settings go by their flags' names. */
export interface SettingSource {
  text(flag: string): string | undefined;
  /** How messages refer to the setting. */
  label(flag: string): string;
  readonly files: Files;
}

interface Content {
  readonly label: string;
  readonly isFile: boolean;
  read(): string;
}

export const FILE_SETTINGS: readonly string[] = ["secret-file", "credential-file", "tls-cert", "tls-key", "tls-ca"];

/** Every connection asks for the TLS files. */
const REREAD_MS = 1000;

export function readSecrets(source: SettingSource): Secrets | undefined {
  const content = textOrFile(source, "secret");
  return content && parseWrittenSecrets(content.read(), content.label);
}

/** Only a JSON Web Token is accepted, so that a secret that was given by mistake is never sent. */
export function readCredential(source: SettingSource, refusal: ErrorCode): ClientCredential | undefined {
  const content = textOrFile(source, "credential");
  if (content === undefined) return undefined;
  const read = (): string => {
    const token = /^(["']?)([\w-]+\.[\w-]+\.[\w-]*)\1$/.exec(content.read().trim())?.[2];
    if (token !== undefined) return token;
    const why = `${content.label} does not hold a credential (a JSON Web Token); issue one with "viewstamp credential"`;
    throw new ViewstampError(refusal, why, { data: { option: "credential" } });
  };
  let latest = read();
  // A read fails while the file is being replaced, and on a pipe that can be read only once.
  return content.isFile ? () => (latest = unlessThrown(read) ?? latest) : latest;
}

/** Returns a function that gives the current files, so that a renewed certificate needs no restart. */
export function readTls(source: SettingSource): (() => TlsOptions) | undefined {
  const [cert, key, ca] = ["tls-cert", "tls-key", "tls-ca"].map((flag) => contentOf(source, flag));
  if (!cert !== !key)
    throw invalidOption(
      "transport",
      `${source.label("tls-cert")} and ${source.label("tls-key")} must be given together`,
    );
  if (!cert && !ca) return undefined;
  const read = (): TlsOptions => ({
    ...(cert && key && { cert: pemIn(cert, "CERTIFICATE"), key: pemIn(key, "PRIVATE KEY") }),
    ...(ca && { ca: pemIn(ca, "CERTIFICATE") }),
  });
  let latest = read();
  let readAt = systemClock.now();
  return () => {
    if (systemClock.now() - readAt < REREAD_MS) return latest;
    readAt = systemClock.now();
    latest = read();
    return latest;
  };
}

function pemIn({ label, read }: Content, kind: string): string {
  const text = read();
  if (text.includes(`${kind}-----`)) return text;
  throw invalidOption("tls", `${label} does not hold a ${kind.toLowerCase()} in PEM format`);
}

function textOrFile(source: SettingSource, flag: string): Content | undefined {
  const [text, file] = [contentOf(source, flag), contentOf(source, `${flag}-file`)];
  if (text && file) throw invalidOption(flag, `set only one of ${text.label} and ${source.label(`${flag}-file`)}`);
  return text ?? file;
}

function contentOf(source: SettingSource, flag: string): Content | undefined {
  const text = source.text(flag);
  if (text === undefined) return undefined;
  if (!FILE_SETTINGS.includes(flag)) return { label: source.label(flag), isFile: false, read: () => text };
  const mayBeSecret = /[\w+-]{32}|=$|-----BEGIN/.test(text) || !/[./\\]/.test(text);
  const label = mayBeSecret ? `the file named by ${source.label(flag)}` : `${text} (${source.label(flag)})`;
  return { label, isFile: true, read: () => readTextFile(source.files, text, label) };
}
