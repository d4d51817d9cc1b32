/**
 * What the client's core must know about the calls of `kv`.
 * @module
 */

import type { ClientService } from "../../../kernel/client/service.ts";
import { KV_EXAMPLES } from "../../common/kv-examples.ts";

const KV_COMMANDS = ["put", "delete", "compareAndSet", "transact", "increment", "deletePrefix", "forgetFences"];

export const KV_SERVICE: ClientService = {
  name: "kv",
  sessionUse(command, input, isUsersMachine) {
    if (isUsersMachine || !KV_COMMANDS.includes(command)) return undefined;
    return writesEphemeralKey(input) ? "bound" : "none";
  },
  examples: KV_EXAMPLES,
};

/** Takes a write, or an input with `writes`. */
export function writesEphemeralKey(input: unknown): boolean {
  const { writes } = Object(input);
  return isEphemeral(input) || (Array.isArray(writes) && writes.some(isEphemeral));
}

function isEphemeral(write: unknown): boolean {
  return (write as { readonly ephemeral?: unknown } | null | undefined)?.ephemeral === true;
}
