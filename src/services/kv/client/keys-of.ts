/**
 * The keys that a write changes or checks, by which its client keeps it in order.
 * @module
 */
import type { Order } from "../../../kernel/client/order.ts";

/** Takes the input of a command on single keys, or of a commit. Only the nodes check a commit's writes. */
export function keysOf(_command: string, input: unknown): Order {
  if (typeof input === "string") return { keys: [input] };
  const { checks, writes } = Object(input);
  const keys = [input, checks, writes].flat().map((one) => Object(one).key);
  return { keys: keys.filter((key) => typeof key === "string") };
}
