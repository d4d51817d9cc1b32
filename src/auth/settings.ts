/**
 * Reads the security settings, for `open` and for the CLI; `secrets.ts` adds the secret. The two differ only in their
 * source, and in what they do with a mistake. No message from here contains a value.
 * @module
 */
import { invalidOption, variableOf } from "../protocol/option-checks.ts";

/**
 * The environment of `open`, or the flags, variables and config file of the CLI. It takes a setting by its flag's name.
 */
export type SettingSource = (setting: string) => SettingText | undefined;

export interface SettingText {
  /** Where the text comes from, for messages. */
  readonly label: string;
  /** The setting's value, or the current content of the file that it names. */
  read(): string;
}

export const FILE_SETTINGS: readonly string[] = ["secret-file", "credential-file", "tls-cert", "tls-key", "tls-ca"];

export function textOrFile(source: SettingSource, setting: string): SettingText | undefined {
  const text = source(setting);
  const file = source(`${setting}-file`);
  if (text && file) throw invalidOption(setting, `set only one of ${text.label} and ${file.label}`);
  return text ?? file;
}

/** Returns a function that gives the current files, so that a renewed certificate needs no restart. */
export function readTls(
  source: SettingSource,
  nameOf: (setting: string) => string = variableOf,
): (() => Record<string, string>) | undefined {
  const [cert, key, ca] = ["tls-cert", "tls-key", "tls-ca"].map(source);
  if (!cert !== !key)
    throw invalidOption("transport", `${nameOf("tls-cert")} and ${nameOf("tls-key")} must be given together`);
  if (!cert && !ca) return undefined;
  return () => ({ ...(cert && key && { cert: cert.read(), key: key.read() }), ...(ca && { ca: ca.read() }) });
}

export function pemMistakeIn(setting: string, text: string): string | undefined {
  const kind = setting === "tls-key" ? "PRIVATE KEY" : "CERTIFICATE";
  return text.includes(`${kind}-----`) ? undefined : `does not hold a ${kind.toLowerCase()} in PEM format`;
}

/** `undefined` unless the text is a JSON Web Token, which keeps a secret that was given by mistake from being sent. */
export function tokenIn(text: string): string | undefined {
  return /^(["']?)([\w-]+\.[\w-]+\.[\w-]*)\1$/.exec(text.trim())?.[2];
}

export function originsIn(list: string = ""): string[] {
  return list.match(/[^\s,;"']+/g) ?? [];
}
