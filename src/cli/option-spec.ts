/**
 * How a command declares its options. The parser, the help and the shell completion all read these declarations.
 * @module
 */

export interface OptionSpec {
  readonly type: "string" | "boolean";
  /** The placeholder in the help, such as `URL`. `FILE` and `DIR` mark paths. */
  readonly value?: string;
  readonly required?: boolean;
  /** Another option that does as well where this one is missing. */
  readonly or?: string;
  /** The flag may be given several times. */
  readonly repeats?: boolean;
  /**
   * The option can be set by an environment variable. With `"only"` there is no flag, because `ps` would show the
   * value.
   */
  readonly environment?: boolean | "only";
  /** An alternative to this option. Setting this one hides the alternative in sources of lower priority. */
  readonly replaces?: string;
  readonly help: string;
}

export type OptionSpecs = Readonly<Record<string, OptionSpec>>;

/** The value of one option, and where it came from. */
export interface Setting {
  readonly value: boolean | string | readonly string[];
  /** How messages refer to it: `--id`, `VIEWSTAMP_ID` or `"id" in node.json`. */
  readonly label: string;
}

export type Settings = ReadonlyMap<string, Setting>;

export type Variables = Readonly<Record<string, string | undefined>>;

export function specOf(specs: OptionSpecs, name: string): OptionSpec | undefined {
  return Object.hasOwn(specs, name) ? specs[name] : undefined;
}

/** The options that have a flag, with `--help`. */
export function flagsOf(specs: OptionSpecs): [name: string, spec: OptionSpec][] {
  const flags = Object.entries(specs).filter(([, { environment }]) => environment !== "only");
  return [...flags, ["help", { type: "boolean", help: "show this help" }]];
}
