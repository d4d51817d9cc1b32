/**
 * The keys that a command changes or checks, for the parts of a client that keep its writes in order.
 * @module
 */
import { decodeCall } from "../../../kernel/protocol/calls.ts";
import { SYSTEM_MACHINE } from "../../../kernel/protocol/machine-versions.ts";
import { KV_COMMANDS, PREFIX_COMMANDS } from "./service.ts";

export interface Write {
  readonly machine: string;
  readonly command: string;
  readonly input: unknown;
}

export interface Touched {
  readonly kind: "key" | "prefix";
  readonly names: readonly string[];
}

const NOTHING: Touched = { kind: "key", names: [] };

/** Only the nodes check a commit's writes, so the input may have any shape. */
export function touchedBy({ machine, command, input }: Write): Touched {
  if (machine === "kv" ? !KV_COMMANDS.includes(command) : machine !== SYSTEM_MACHINE) return NOTHING;
  if (typeof input === "string") return { kind: PREFIX_COMMANDS.includes(command) ? "prefix" : "key", names: [input] };
  const { checks, writes, body } = Object(input);
  // A `job.call` carries its command as bytes.
  if (body instanceof Uint8Array) {
    const call = decodeCall(body);
    return touchedBy({ machine: call.machine, command: call.name, input: call.input });
  }
  const keys = [input, checks, writes].flat().map((one) => Object(one).key);
  return { kind: "key", names: keys.filter((key) => typeof key === "string") };
}
