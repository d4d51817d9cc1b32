/**
 * The replica's tuning options as flags: `--heartbeat-ms` for `heartbeatMs`, and so on.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";
import { CORE_OPTIONS, type TuningOptions } from "../protocol/options.ts";
import { flagNameOf } from "../setup/core-options.ts";
import type { Arguments } from "./arguments.ts";
import type { OptionSpecs } from "./option-spec.ts";

const names = Object.keys(CORE_OPTIONS) as (keyof TuningOptions)[];

export const coreOptionSpecs: OptionSpecs = Object.fromEntries(
  names.map((name) => {
    const { help, defaultText = CORE_OPTIONS[name].default } = CORE_OPTIONS[name];
    return [flagNameOf(name), { type: "string", value: "N", help: `${help} (default ${defaultText})` }];
  }),
);

/** The options that were given. The replica checks the ranges, which depend on each other. */
export function coreOptionsOf(args: Arguments): Partial<TuningOptions> {
  const given = names.filter((name) => args.has(flagNameOf(name)));
  const read = (flag: string): number =>
    /^infinity$/i.test(args.text(flag))
      ? Number.POSITIVE_INFINITY
      : args.number(flag, undefined, Number.NEGATIVE_INFINITY);
  return Object.fromEntries(given.map((name) => [name, read(flagNameOf(name))]));
}

/** Rewrites the library's complaint about an option so that it names the flag or variable that the user wrote. */
export function inFlagTerms(error: unknown, args: Arguments, specs: OptionSpecs): unknown {
  if (!(error instanceof ViewstampError) || error.code !== "InvalidOptions") return error;
  const text = error.message.replace(/\b[a-z]+([A-Z][a-z]+)+\b/g, (word) =>
    Object.hasOwn(specs, flagNameOf(word)) ? args.label(flagNameOf(word)) : word,
  );
  return new ViewstampError(error.code, text, { cause: error.cause, data: error.data });
}
