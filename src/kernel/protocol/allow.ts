/**
 * Decides whether a caller belongs to the audience that a call's `allow` option names: anyone, a signed-in user, or
 * only the server (docs/internals/messages.md#who-may-call). This does not depend on the state, so a node decides it
 * before the call reaches the log.
 * @module
 */

/** The caller of a command or query, as the node that has checked its credential knows it. */
export interface CallerIdentity {
  /** Whether the caller has every right, and has not passed `subject`. */
  readonly isServer: boolean;
  /** `null` for a visitor. It may be `UNKNOWN_SUBJECT`. */
  readonly subject: string | null | undefined;
}

export const THE_SERVER: CallerIdentity = { isServer: true, subject: undefined };

/** The callers that a call admits. An `allow` function counts as `"user"`, and no `allow` as `"undeclared"`. */
export type Audience = "anyone" | "user" | "server" | "undeclared";

/** The oldest version of a machine that might run a call, and does not admit its caller. */
export interface Exclusion {
  readonly machine: string;
  readonly version: number;
  /** False for a version that the cluster has yet to switch to. */
  readonly isRunning: boolean;
  readonly audience: Exclude<Audience, "anyone">;
}

export function admits(audience: Audience, { isServer, subject }: CallerIdentity): boolean {
  if (audience === "undeclared") return subject !== null;
  return audience === "anyone" || (audience === "server" ? isServer : Boolean(subject));
}

/** Replies are hashed, so the texts for `user` and `server` are part of the format. */
export const EXCLUSION_TEXTS: Readonly<Record<Exclusion["audience"], string>> = {
  user: "only a user may make this call, and the caller has no subject",
  server: "only the server may make this call: it needs every right, and must not have the option subject",
  undeclared: 'a visitor (subject: null) may make only calls that have allow: "anyone"',
};
