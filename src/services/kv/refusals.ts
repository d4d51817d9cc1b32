/**
 * The refusals of `kv`, and the errors that a client makes of them. A refusal is part of the replicated state, so it
 * holds only a code and data. The wording belongs to the client and may change.
 * @module
 */
import { MachineError, ViewstampError } from "../../kernel/protocol/errors.ts";

type Refusal =
  | { readonly code: "Fenced"; readonly key: string; readonly token: bigint; readonly greatest: bigint }
  | { readonly code: "NotACounter" | "CounterOverflow" | "KeyHasTtl" | "KeyIsEphemeral"; readonly key: string }
  | { readonly code: "ReplyTooLarge"; readonly key: string; readonly maxBytes: number };

export function refusal({ code, ...data }: Refusal): MachineError {
  return new MachineError(code, data);
}

export function errorOf({ code, data }: MachineError): Error | undefined {
  const refused = { ...(data as object), code } as Refusal;
  const key = JSON.stringify(String(refused.key).slice(0, 80));
  const error = (code: "Fenced" | "InvalidInput", message: string): Error => {
    const made = new ViewstampError(code, message, { data: { ...(data as object) } });
    // As with the fences of the lock client, `JSON.stringify(error.data)` writes the tokens as strings.
    Object.defineProperty(made.data, "toJSON", { value: () => made.toJSON()["data"] });
    return made;
  };
  switch (refused.code) {
    case "Fenced":
      return error(
        "Fenced",
        `the write to ${key} was refused: token ${refused.token} is older than token ${refused.greatest}, so the lock was lost; acquire it again`,
      );
    case "NotACounter":
      return error("InvalidInput", `cannot increment ${key}: its value is not a safe integer in decimal text`);
    case "CounterOverflow":
      return error("InvalidInput", `cannot increment ${key}: the result would not be a safe integer`);
    case "KeyHasTtl":
    case "KeyIsEphemeral":
      return error(
        "InvalidInput",
        `nothing was written, because ${key} ${code === "KeyHasTtl" ? "has a TTL" : "is ephemeral"}: write it with keep: true to keep that, or with ttlMs: null to make the key permanent`,
      );
    case "ReplyTooLarge":
      return error(
        "InvalidInput",
        `the values of getMany exceed ${refused.maxBytes} bytes at ${key}; ask for fewer keys`,
      );
    default:
      return undefined;
  }
}
