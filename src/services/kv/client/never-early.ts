/**
 * Lets the conditional writes take `neverEarly` on a machine that extends `kv`, which refuses the field but ends no TTL
 * early.
 * @module
 */
import { hasCode } from "../../../kernel/protocol/errors.ts";

type Fields = { readonly neverEarly?: unknown; readonly writes?: unknown } | null | undefined;

/** Sends a write, or an input with `writes`. If `neverEarly` is refused as unknown, sends it again without that. */
export function sendNeverEarly<Input, Result>(input: Input, send: (input: Input) => Promise<Result>): Promise<Result> {
  const writes = (input as Fields)?.writes;
  if (!(Array.isArray(writes) ? writes.some(hasField) : hasField(input))) return send(input);
  // The caller may change its input while the call waits.
  const plain = Array.isArray(writes) ? { ...input, writes: writes.map(withoutField) } : withoutField(input);
  return send(input).catch((error: unknown) => {
    if (!hasCode(error, "InvalidInput") || !(error as Error).message.includes("neverEarly: ")) throw error;
    return send(plain as Input);
  });
}

function hasField(write: unknown): boolean {
  return typeof (write as Fields)?.neverEarly === "boolean";
}

function withoutField(write: unknown): unknown {
  if (!hasField(write)) return write;
  const { neverEarly: _, ...others } = write as NonNullable<Fields>;
  return others;
}
