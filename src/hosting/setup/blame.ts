/**
 * Rewords an error so that it names a setting as the user wrote it. The value of a variable appears nowhere in the
 * program or on the command line, so its reader would not know where to correct it.
 * @module
 */
import { ViewstampError } from "../../kernel/protocol/errors.ts";
import { variableOf } from "../../kernel/protocol/option-checks.ts";
import { kebab } from "../../kernel/util/spelling.ts";

/** `flag` is the option's name in the CLI, from which that of its variable follows. */
export type OriginOf = (flag: string, option: string) => "variable" | "given" | undefined;

const OPTION = /\b[a-z]+([A-Z][a-z]+)+\b/g;

/** The options whose flags have other names. */
const FLAGS: ReadonlyMap<string, readonly string[]> = new Map([
  ["machinesUrl", ["machine"]],
  ["upgradeAfterMs", ["upgrade-after"]],
  ["tls", ["tls-cert", "tls-key"]],
]);

/** An error that blames no such setting is returned as it is. */
export function withVariablesNamed(error: unknown, originOf: OriginOf): unknown {
  if (!(error instanceof ViewstampError)) return error;
  const variables = [...new Set(blamedBy(error, originOf))]
    .flatMap((option) => (FLAGS.get(option) ?? [kebab(option)]).filter((flag) => originOf(flag, option) === "variable"))
    .map(variableOf)
    .filter((variable) => !error.message.includes(variable));
  if (variables.length === 0) return error;
  return new ViewstampError(error.code, error.message + noteOn(variables), error);
}

/** Replaces the names of options in an `InvalidOptions` error, for the CLI. */
export function withLabels(error: unknown, labelOf: (option: string) => string | undefined): unknown {
  if (!(error instanceof ViewstampError) || error.code !== "InvalidOptions") return error;
  return new ViewstampError(
    error.code,
    error.message.replace(OPTION, (word) => labelOf(word) ?? word),
    error,
  );
}

export function noteOn(variables: readonly string[]): string {
  return ` (the environment sets ${variables.join(" and ")})`;
}

function blamedBy({ code, message, data }: ViewstampError, originOf: OriginOf): readonly string[] {
  if (code === "DataInUse" || code === "StorageFailed") return ["data"];
  if (code === "AddressInUse") return [originOf("listen", "listen") === undefined ? "cluster" : "listen"];
  if (code !== "InvalidOptions") return [];
  // The `cluster` of a single node is made of its `listen`.
  if (data["option"] === "cluster" && message.startsWith("not an address")) return ["listen", "cluster"];
  // A bad address has `cluster` as its option, even in `listen`. A conflict names its other option only in its text.
  const option = message.startsWith("listen ") ? "listen" : String(data["option"]);
  return [option, ...(message.includes(" not in cluster") ? ["cluster"] : []), ...(message.match(OPTION) ?? [])];
}
