/**
 * Defines the interfaces between a client's *stream* and its stores. A *store* is a live query for a UI, and the stream
 * updates all of a client's stores, its *members*, to the same log position together. A *guess* is an optimistic
 * command, whose patches the stores show until its real result arrives.
 * @module
 */
import type { Published, Thrown } from "../../protocol/client-messages.ts";

export type Patch = (old: unknown) => unknown;

/** A store as its stream sees it. Only `publish` calls listeners. */
export interface Member {
  /** In the order of the calls. */
  readonly patches: Map<Guess, Patch>;
  /** Whether the primary of this connection has the member, and whether its result is that of the stream's position. */
  isJoined: boolean;
  isLive: boolean;
  /** Takes the value that `read` returns, or the error that it throws. */
  take(read: () => unknown): void;
  /** Its pull has ended. */
  failed(error: Error): void;
  /** Replaces its pull by one that is answered at once. */
  start(): void;
  /** Makes the patch part of the result, which is older than the command and will not follow the stream to it. */
  keep(patch: Patch): void;
  /** Makes the next snapshot. */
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
  /** The requests of its session, and its own. A command that was never sent may move to the next session. */
  place?: readonly [requests: object, command: SentCommand];
  outcome?: "done" | "refused" | "unknown";
  /** It was answered before a turn began, so it is `due` in the next cut. */
  progress?: "due" | "included" | undefined;
  /** Resolves the call. */
  shown?: () => void;
}
