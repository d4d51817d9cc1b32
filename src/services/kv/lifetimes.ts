/**
 * The TTL and the owner that a write gives its key.
 * @module
 */
import type { CommandContext } from "../../kernel/machine/definitions/definition.ts";
import type { KvWrite } from "./calls.ts";
import { refusal } from "./refusals.ts";
import type { Attributes, Store } from "./state.ts";

/** `undefined` for a plain key. */
export function attributesOf(store: Store, write: KvWrite, ctx: CommandContext): Attributes | undefined {
  const { ttlMs, ephemeral, fence, neverEarly } = write;
  const kept = write.keep === true ? store.liveAttributes(write.key, ctx.now) : undefined;
  const session = ephemeral === true ? ctx.session : ephemeral === false ? undefined : kept?.session;
  if (typeof ttlMs !== "number")
    return (kept ?? session ?? fence) === undefined
      ? undefined
      : { ...kept, expiresAt: kept?.expiresAt, session, fence };
  return { ...expiryOf(store, ttlMs, neverEarly ?? kept?.neverEarly, ctx), session, fence };
}

/** A TTL that starts now. */
export function expiryOf(
  store: Store,
  ttlMs: number,
  neverEarly: boolean | undefined,
  { now }: CommandContext,
): Pick<Attributes, "expiresAt" | "neverEarly"> {
  const clock = { neverEarly: neverEarly || undefined };
  return { ...clock, expiresAt: store.clockOf(clock).at(now) + ttlMs };
}

/**
 * Refuses a conditional write that would take a key's TTL or owner away without saying so. A `ttlMs` that is present
 * and `undefined` is how clients send `null`; see `sentWrite`.
 */
export function checkStated(store: Store, write: KvWrite, now: number): void {
  const { key, ttlMs, ephemeral, keep } = write;
  const current = store.liveAttributes(key, now);
  if (current === undefined || keep === true || ("ttlMs" in write && typeof ttlMs !== "number")) return;
  if (current.expiresAt !== undefined && ttlMs === undefined) throw refusal({ code: "KeyHasTtl", key });
  if (current.session !== undefined && ephemeral === undefined) throw refusal({ code: "KeyIsEphemeral", key });
}
