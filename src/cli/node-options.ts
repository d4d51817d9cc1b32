/**
 * A node's settings as flags: `--heartbeat-ms` for `heartbeatMs`, and so on.
 * @module
 */
import { withLabels } from "../hosting/setup/blame.ts";
import { flagOf, NODE_SETTINGS } from "../hosting/setup/settings.ts";
import type { Arguments } from "./arguments.ts";
import type { OptionSpec, OptionSpecs } from "./option-spec.ts";

export const nodeOptions: OptionSpecs = Object.fromEntries(
  Object.entries(NODE_SETTINGS).map(([name, { value, help }]): [string, OptionSpec] => [
    flagOf(name),
    value === undefined ? { type: "boolean", help } : { type: "string", value, help },
  ]),
);

export function inFlagTerms(error: unknown, args: Arguments): unknown {
  return withLabels(error, (option) => (Object.hasOwn(NODE_SETTINGS, option) ? args.label(flagOf(option)) : undefined));
}
