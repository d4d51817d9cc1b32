/**
 * Names the environment variables behind the settings that an error blames. Such a value appears nowhere in the program
 * or on the command line, so its reader would not know where to correct it.
 * @module
 */
import { ViewstampError } from "../protocol/errors.ts";
import { variableOf } from "../protocol/option-checks.ts";
import { kebab } from "../util/spelling.ts";

/** `flag` is the option's name in the CLI, from which that of its variable follows. */
export type IsFromVariable = (flag: string, option: string) => boolean;

/** The options whose flags have other names. */
const FLAGS: ReadonlyMap<string, readonly string[]> = new Map([
  ["machinesUrl", ["machine"]],
  ["upgradeAfterMs", ["upgrade-after"]],
  ["tls", ["tls-cert", "tls-key"]],
]);

/** An error that blames no such setting is returned as it is. */
export function withVariablesNamed(error: unknown, isFromVariable: IsFromVariable): unknown {
  if (!(error instanceof ViewstampError)) return error;
  const variables = [...new Set(blamedBy(error))]
    .flatMap((option) => (FLAGS.get(option) ?? [kebab(option)]).filter((flag) => isFromVariable(flag, option)))
    .map(variableOf)
    .filter((variable) => !error.message.includes(variable));
  if (variables.length === 0) return error;
  return new ViewstampError(error.code, error.message + noteOn(variables), error);
}

export function noteOn(variables: readonly string[]): string {
  return ` (the environment sets ${variables.join(" and ")})`;
}

function blamedBy({ code, message, data }: ViewstampError): readonly string[] {
  if (code === "DataInUse" || code === "StorageFailed") return ["data"];
  if (code === "AddressInUse") return ["listen", "cluster"];
  if (code !== "InvalidOptions") return [];
  // The `cluster` of a single node is made of its `listen`.
  if (data["option"] === "cluster" && message.startsWith("not an address")) return ["listen", "cluster"];
  // A bad address has `cluster` as its option, even in `listen`. A conflict names its other option only in its text.
  const option = message.startsWith("listen ") ? "listen" : String(data["option"]);
  return [option, ...(message.match(/\b[a-z]+([A-Z][a-z]+)+\b/g) ?? [])];
}
