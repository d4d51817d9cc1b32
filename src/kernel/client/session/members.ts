/**
 * Defines the interfaces between a client's stores and its stream. A *store* is a live query for a UI. The *stream*
 * updates all stores together, to the same log position. It calls them its *members*. A *guess* is an optimistic
 * command: the stores show its expected changes until the real result arrives.
 * @module
 */
import type { Published, Thrown } from "../../protocol/client-messages.ts";

export type Patch = (old: unknown) => unknown;

/** A store as its stream sees it. Only `publish` calls listeners. */
export interface Member {
  /** The patches of pending optimistic commands, in the order of the calls. */
  readonly patches: Map<Guess, Patch>;
  /** `isJoined`: the primary knows this member. `isLive`: the member's result is at the stream's log position. */
  isJoined: boolean;
  isLive: boolean;
  /** Takes the value that `read` returns, or the error that it throws. */
  take(read: () => unknown): void;
  /** Called when the member's pull has failed. */
  failed(error: Error): void;
  /** Restarts the member's pull without a fingerprint, so that the primary answers at once. */
  start(): void;
  /** Applies the patch permanently, because the member's result predates the command and is not being updated. */
  keep(patch: Patch): void;
  /** Builds the next snapshot, without calling listeners. */
  stage(): void;
  publish(): void;
}

/** The pull by which a member gets its results. */
export interface MemberPull {
  readonly member: Member;
  known: string;
  resolve(result: Pick<Published, "body">, thrown: Thrown | undefined): void;
}

interface SentCommand {
  readonly number: number;
  readonly state: string;
  readonly mayBeDone: boolean;
}

/** An optimistic command whose patches may still be shown. */
export interface Guess {
  readonly members: readonly Member[];
  /** The session's `Requests`, and the command's entry there. An unsent command may move to the next session. */
  place?: readonly [requests: object, command: SentCommand];
  outcome?: "done" | "refused" | "unknown";
  /** `due`: answered before a turn began, so the next cut includes it. `included`: a cut has included it. */
  progress?: "due" | "included" | undefined;
  /** Resolves the command's promise. */
  shown?: () => void;
}
