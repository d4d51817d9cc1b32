/**
 * Defines the types of a user's state machine: its state, its commands and queries, and the `ctx` that their handlers
 * get. `defineMachine` creates such a machine, and a client derives its typed methods from it.
 * @module
 */
import type { NamePattern } from "../../protocol/access.ts";
import type { MachineError } from "../../protocol/errors.ts";
import type { Gauge } from "../../protocol/machine.ts";
import type { SessionId } from "../../protocol/session.ts";
import type { Viewstamp } from "../../protocol/view.ts";
import type { IndexOf, Table } from "../tables/table.ts";
import type { Carried } from "./carried.ts";
import type { NameCheck, NamesCheck, Refused } from "./names.ts";

export type { Gauge, NamePattern };

/** `Value`, or a compile-time error if it is a promise. */
export type Synchronous<Value> =
  Value extends PromiseLike<unknown> ? Refused<"a machine is synchronous: no async function, no promise"> : Value;

/**
 * A synchronous Standard Schema (https://standardschema.dev), as valibot, zod and arktype make them, with the type that
 * it accepts and the type that it produces.
 *
 * The client checks a call's input before sending it, and every node checks it again. So the schema is part of the
 * machine: if an upgrade of the library changes which input is accepted, raise the machine's version.
 *
 * An asynchronous check or transform makes the call reject with `InvalidInput`, even if the input is valid. The
 * exception is valibot's `v.rawCheck`, which hides its function's promise: an issue that the function adds after an
 * `await` is lost, and invalid input passes.
 */
export interface Schema<Input = unknown, Parsed = Input> {
  /** The interface that these libraries share. */
  readonly "~standard": {
    readonly version: 1;
    readonly validate: (value: unknown) => unknown;
    readonly types?: { readonly input: Input; readonly output: Parsed } | undefined;
  };
  /** `"schema"` for valibot. */
  readonly kind?: string;
  /** Valibot marks its asynchronous schemas, which are not allowed. */
  readonly async?: false;
  /** Valibot's name for `types`. Exists only at compile time. */
  readonly "~types"?: { readonly input: Input; readonly output: Parsed } | undefined;
}

/** The context of a handler that executes a log entry. It is valid only until the handler returns. */
export interface StepContext extends Partial<VersionContext> {
  /**
   * Replicated time in milliseconds. It is the same on every replica and never decreases. It counts the time during
   * which the cluster was active, so it is not a wall clock.
   *
   * If all nodes stop at once, or a primary restarts before another replaces it, the time since the last entry is not
   * counted either. While a machine has a `deadline`, that is at most ten minutes.
   */
  readonly now: number;
  /**
   * Milliseconds since the epoch, the same on every replica. It follows the majority of the nodes' wall clocks, so it
   * can jump forward or step back. Only a machine with `calendar: true` has it; `dateOf(ctx)` returns it as a plain
   * number.
   */
  readonly date?: number | undefined;
  /** The position of this entry in the log. It is unique, increasing and the same on every replica. */
  readonly viewstamp: Viewstamp;
  /**
   * A number in [0, 1), the same on every replica. It comes from ChaCha20, with a seed that only the nodes' data and
   * their backups contain, so no caller can predict it.
   */
  random(): number;
  /**
   * Sends a notice to a session once this entry is executed. A notice can be lost when a connection or a replica
   * fails. If it must arrive, also return it from `notices` in the definition.
   */
  notify(session: SessionId, value: unknown): void;
}

/** The context of a client's command. */
export interface CommandContext extends StepContext {
  /**
   * The session that sent the command.
   *
   * After a client has lost its session, its next command opens a new one, which holds none of the old session's
   * resources. So let the client save `client.session` when it takes a resource, and pass that as the option `session`
   * to each command that needs the resource.
   */
  readonly session: SessionId;
  /**
   * The subject of the caller's verified credential, or the `subject` that a caller with every right has passed. It is
   * the same on every replica. It is `undefined` for a visitor, for a caller without a credential, and for a handle of
   * `open` that has the secret or the directory. So a missing subject does not identify the server; restrict a call to
   * the server with `allow: "server"`.
   *
   * The subject is stored in the log, so a replay gets the same one. A command from `job.call` has the worker's
   * subject, unless the call passes `subject`. On a node without a secret, credentials give no subject.
   */
  readonly subject?: string | undefined;
}

/**
 * Adds `addJob` to the context of a command or tick. It is a separate type, so that a test's context may omit it. To
 * have queues and data checked, annotate the parameter: `ctx: CommandContext & JobAdder<Queues>`.
 *
 * In a tick, write `StepContext & JobAdder<Queues>`. If you give `open` the types of your queues, TypeScript stops
 * inferring your machines, so give them too: `open<Queues, Returns, [typeof club]>(…)`.
 */
// biome-ignore lint/suspicious/noExplicitAny: only `any` lets the plain context fit every annotation
export interface JobAdder<Queues extends object = any> {
  /**
   * Adds a job if, and only if, this command or tick succeeds. The definition must list the queue in `queues`. The
   * options are those of `jobs.add`.
   *
   * A tick gets none of the errors below. If it adds to a full queue, this call throws, the whole tick is undone, and
   * the cluster calls `tick` again when there is room. In a machine with its own `snapshot`, that tick exceeds the
   * limit instead, and the next tick waits. A tick that finds room can add jobs even beyond the quota, so add at most
   * 10,000 in one call. If more remain, leave the deadline as it is, and the cluster calls `tick` again at once.
   * @throws {MachineError} in a command: `TooManyJobs` if the command's jobs are too many or too large; `QueueFull` if
   * the queue was at its `maxWaiting` when the command began; `BacklogFull` if the command has `grows: false` and the
   * machine's queues have too many unfinished jobs
   */
  addJob<Queue extends keyof Queues & string>(
    queue: Queue,
    data: Queues[Queue],
    options?: {
      readonly id?: string | undefined;
      readonly key?: string | undefined;
      readonly delayMs?: number | undefined;
      readonly at?: Date | number | undefined;
      readonly attempts?: number | undefined;
      readonly backoffMs?: number | undefined;
      readonly maxBackoffMs?: number | undefined;
      readonly jitter?: number | undefined;
      readonly priority?: number | undefined;
      readonly group?: string | undefined;
      readonly timeLimitMs?: number | undefined;
      readonly tags?: readonly string[] | undefined;
      readonly debounce?: { readonly id: string; readonly ms: number; readonly maxMs?: number | undefined } | undefined;
    },
  ): void;
}

/** The context of `sessionEnded`. */
export interface SessionEndContext extends StepContext {
  /** True if the session expired. False if its client closed it, and so no longer acts under it. */
  readonly isLost: boolean;
}

/** The context of a query. */
export interface QueryContext extends Partial<VersionContext> {
  /**
   * Replicated time in milliseconds, as the answering node knows it. After a failover, or on another node, it can be
   * lower than in an earlier query, so do not rely on it to increase.
   */
  readonly now: number;
  /**
   * Milliseconds since the epoch, in a machine with `calendar: true`. Like `now`, it can be lower than in an earlier
   * query.
   */
  readonly date?: number | undefined;
  /**
   * The caller's subject, as in `CommandContext`. It is `undefined` in `gauges`.
   *
   * Users share the executions of a live query until it reads this field, and `{ ...ctx }` reads it. To extend the
   * context without that, set a field on `ctx` itself.
   */
  readonly subject?: string | undefined;
  /**
   * Whether the caller may read this name. A listing declares `names: () => []` and leaves out the other names.
   * Nodes always provide it; it is optional so that a test can call a query with `{ now }` alone.
   */
  readonly mayRead?: (name: string) => boolean;
  /** The most bytes that the encoded reply may have. */
  readonly maxReplyBytes?: number;
  /** The names that `mayRead` accepts, for a listing that should not scan the rest. */
  readonly readable?: readonly NamePattern[];
}

/**
 * A name that a call touches. A command needs the right to write it, unless `mode` is `"read"`; a query needs the right
 * to read it. `{ admin: true }` restricts the call to administrators.
 */
export type Touched =
  | string
  | { readonly name: string; readonly mode?: "read" | "write" }
  | { readonly prefix: string; readonly mode?: "read" | "write" }
  | { readonly admin: true };

/** The context of a call that only users may make, in which `subject` is always set. */
export interface UserContext {
  /** The caller's subject; see `CommandContext`. */
  readonly subject: string;
}

/** Adds `version` to every handler's context. It is a separate type, so that a test's context may omit it. */
export interface VersionContext {
  /**
   * The version of the machine that runs. In a definition with `since`, it is lower than the definition's `version`
   * until the switch.
   */
  readonly version: number;
}

/** The context of the function in `allow`. */
export interface AllowContext extends UserContext, Partial<VersionContext>, Pick<QueryContext, "now" | "date"> {}

/** Who may make a call; see `QueryDeclaration.allow`. */
export type Allow<State, Parsed> =
  "anyone" | "user" | "server" | ((state: State, input: Parsed, ctx: AllowContext & VersionContext) => boolean);

/** A declaration whose `allow` admits only users, which guarantees that the handler has `ctx.subject`. */
export interface ForUsers<State, Parsed> {
  /** `"user"`, or a function. */
  readonly allow: Exclude<Allow<State, Parsed>, "anyone" | "server">;
}

/** What a query declares about itself. Declarations may change without a new machine version. */
export interface QueryDeclaration<Parsed, State = unknown> {
  /**
   * Who may make the call, besides having the rights for its `names`. Any other caller gets `NotAllowed`, and the call
   * changes nothing. If one call of a machine has `allow`, all must, and its borrowed built-in calls count as `"server"`.
   *
   * - `"anyone"`: any caller, with or without a subject.
   * - `"user"`: a caller who has a subject.
   * - A function: such a user, if it returns `true`. It runs just before the handler, must be as deterministic as the
   *   handler, cannot change the state, and may throw a `MachineError`. A live query follows what it reads.
   * - `"server"`: a caller with every right who does not pass `subject`.
   * @default any caller but a visitor
   */
  readonly allow?: Allow<State, Parsed>;
  /**
   * The names that the call touches, which are checked against the caller's credential. With an empty list, a query
   * needs only authentication, and a command needs the right to write at least one name of the machine.
   *
   * Nothing checks that the handler uses only these names, so list everything that the call changes or returns.
   *
   * Use `names: () => []` for a call that touches only the data of `ctx.subject`, or for a query that filters a listing
   * with `ctx.mayRead`.
   *
   * If this function throws, or returns an invalid name, only an `admin` may make the call. Other callers get a
   * `Forbidden` that names the mistake, and the node logs the error.
   * @default the whole machine
   */
  readonly names?: (input: Parsed) => readonly Touched[];
}

/**
 * What a command declares about itself. Declarations may change without a new machine version, with two exceptions:
 * `allow`, and `grows` of a command that adds jobs, because it decides whether `addJob` throws `BacklogFull`.
 */
export interface CommandDeclaration<Parsed, State = unknown> extends QueryDeclaration<Parsed, State> {
  /**
   * Whether the command can make the state larger. A cluster at its quota refuses such commands with `QuotaExceeded`.
   * @default true
   */
  readonly grows?: boolean | ((input: Parsed) => boolean);
}

/** A command of a machine: callable as its handler, with the schema of its input. `command` makes one. */
export interface Command<State, Input, Output, Parsed = Input> {
  /** Calls the handler directly, after the check of `allow` if that is `"user"` or a function. */
  (state: State, input: Parsed, ctx: CommandContext): Output;
  /** Distinguishes commands from queries. */
  readonly kind: "command";
  /** The schema of its input. */
  readonly schema: Schema<Input, Parsed>;
}

/** A query of a machine: callable as its handler, with the schema of its input. `query` makes one. */
export interface Query<State, Input, Output, Parsed = Input> {
  /** Calls the handler directly, after the check of `allow` if that is `"user"` or a function. */
  (state: State, input: Parsed, ctx: QueryContext): Output;
  /** Distinguishes commands from queries. */
  readonly kind: "query";
  /** The schema of its input. */
  readonly schema: Schema<Input, Parsed>;
}

/** Any command over this state. */
export interface AnyCommand<State = never> {
  /** Calls the handler directly. */
  (state: State, input: never, ctx: CommandContext): unknown;
  /** Distinguishes commands from queries. */
  readonly kind: "command";
  /** The schema of its input. */
  readonly schema: Schema;
}

/** Any query over this state. */
export interface AnyQuery<State = never> {
  /** Calls the handler directly. */
  (state: State, input: never, ctx: QueryContext): unknown;
  /** Distinguishes commands from queries. */
  readonly kind: "query";
  /** The schema of its input. */
  readonly schema: Schema;
}

/** The input type of a command or query. */
export type InputOf<Call extends AnyCommand | AnyQuery> = NonNullable<Call["schema"]["~standard"]["types"]>["input"];

/** The type in which the result of a command or query reaches its caller. */
export type OutputOf<Call extends AnyCommand | AnyQuery> = Carried<ReturnType<Call>>;

/** An empty set of commands or queries. */
export type NoCalls = Readonly<Record<never, never>>;

/** Builds a state from the chunks of a snapshot. */
export interface StateRestoration<State> {
  /** Receives the next value of the snapshot. @throws if the value is invalid */
  chunk(value: unknown): void;
  /** Returns the state. @throws if the snapshot is incomplete */
  finish(): State;
}

/** The input of a call, and the machine version in which the call is sent. */
export interface VersionedInput {
  /** The cluster must run this version or a later one. */
  readonly version: number;
  /** The input in a form that this version and every later one accept. */
  readonly input: unknown;
}

/** The parts of a machine that run in its clients. They may change without a new machine version. */
export interface ClientParts {
  /**
   * The lowest machine version that has a call. A new client can then use a cluster that has not upgraded yet, for the
   * calls that the cluster's version has.
   *
   * The client calls this function for every call, and sends the input that it returns. A version that inherits the
   * function through a spread uses it only for the calls that it leaves unchanged.
   * @default the lowest version since which the command or query has been the same object, and no `migrate` has
   * converted the state
   */
  readonly lowestVersion?: (name: string, input: unknown) => VersionedInput;
  /** The error with which a refused call rejects, or `undefined` for the `MachineError` itself. */
  readonly errorOf?: (refusal: MachineError) => Error | undefined;
  /**
   * Further methods of the machine's clients, such as `watch` of `kv`. Only for built-in machines: its argument is
   * internal.
   */
  readonly methods?: (core: never) => object;
}

/** For each table of a state, the functions of its indexes by name. */
export type Indexes<State> = {
  readonly [Name in keyof State]?: State[Name] extends Table<infer Key, infer Row>
    ? Readonly<
        Record<
          string,
          IndexOf<
            Row,
            readonly (string | number | bigint)[] | Generator<readonly (string | number | bigint)[], void>,
            Key
          >
        >
      >
    : never;
};

/** The parts of a machine other than its name, version and calls. */
export interface MachineParts<State, Notice, Previous> {
  /**
   * Returns the empty state, which must be an object and the same on every replica.
   *
   * A `Table` must be a top-level field of the state. It cannot be the whole state, or lie inside a row or another
   * object.
   *
   * In the result of `init` or `migrate`, a getter or setter becomes a constant, and a field that is not enumerable or
   * whose key is a symbol is left out. A subclass of `Array` or `Uint8Array`, except `Buffer`, loses its class. An
   * array with named fields, such as the result of `match`, loses those fields. A command that stores any of these in a
   * state without tables fails, although a field that is not enumerable or has a symbol key may just be left out of a
   * new object.
   *
   * A state without tables may refer to one object from several places, and keeps that shape across a restart. Its
   * handlers get proxies of its objects, arrays, maps and sets, and copies of its dates and bytes. `structuredClone`,
   * `JSON.stringify` and `console.log` accept the proxies, which differ from the originals in these ways:
   *
   * - An object that a command stores is copied when the command ends. Changing that object later does not change the
   *   state, and changing a proxy later throws.
   * - `Object.freeze` of a part of the state lasts only until the handler returns. Immer freezes, and so reads,
   *   everything that it returns. Call its `setAutoFreeze(false)` if that is large.
   * - Reading a `Uint8Array` copies it, so keep bulky data in small pieces.
   * - A changed `Map`, `Set` or `Date` keeps its identity, so do not use it as the key of a cache.
   * - Reading an array by index is slow, so loop with `for … of`.
   * - `v8.serialize` refuses a proxy. Pass it a `structuredClone`.
   */
  readonly init: () => State;
  /**
   * The indexes of the state's tables, as in `{ lots: { bySeller } }`, which `lots.by(bySeller, parts)` reads. Every
   * write keeps them up to date, and they count towards the quota.
   *
   * An index is derived from the rows. A node that finds one missing from its snapshot, or different from what the
   * function gives, rebuilds it before it serves. While the function throws for a stored row, `by` throws too, until that
   * row is deleted or replaced.
   *
   * Raise the version to change an index that commands or hooks read, because their results change with it. The nodes
   * then build a new index in slices before they switch, and keep one whose function is the very same as in `previous`.
   * If a new function throws for a row, the old version keeps running until you fix the cause and restart the nodes. If
   * the new indexes exceed the quota, it keeps running until the state has shrunk. `status` reports both.
   * @default none
   */
  readonly indexes?: Indexes<State> | undefined;
  /**
   * Returns the notices that a session has not yet acted on, according to the state. The primary sends them again
   * after a failover and when the client reconnects, so a client may receive one twice. They are sent together, so
   * keep them to a few MiB per session. This function must not change the state.
   * @default none
   */
  readonly notices?: (state: State, session: SessionId) => readonly Notice[];
  /** Called when a session is closed or expires. Release what it holds here. If it throws, its changes are undone. */
  readonly sessionEnded?: (state: State, session: SessionId, ctx: SessionEndContext) => void;
  /**
   * Returns the replicated time at which `tick` is due, or `undefined`. That is a time of `ctx.now`; for a date, use
   * `calendarDeadline`. It is called after every step and must be fast.
   *
   * Compute the time from the state alone. A time from `Date.now()` would never be reached, so the node warns of one.
   */
  readonly deadline?: ((state: State) => number | undefined) | undefined;
  /**
   * Gives the handlers `ctx.date`. Until the nodes have first agreed on the date, calls reject with `CalendarNotReady`.
   * Changing this needs a new machine version.
   *
   * Keep the nodes' wall clocks within 2 s of each other. Otherwise the date may drift, and `viewstamp status` warns.
   * @default false
   */
  readonly calendar?: boolean;
  /**
   * The queues to which `ctx.addJob` may add. This implies `calendar`, and makes the nodes run the jobs machine.
   * Changing the list, or the `grows` of a command that adds jobs, needs a new machine version.
   */
  readonly queues?: readonly string[];
  /**
   * Like `deadline`, but returns a date. A machine may have both, and `tick` runs when either is reached. Needs
   * `calendar`.
   */
  readonly calendarDeadline?: ((state: State) => number | undefined) | undefined;
  /**
   * Called when the deadline is reached. It must advance or clear the deadline, or it is called again at once. If it
   * throws, it is retried with a back-off of up to 30 s, and `status` reports a problem.
   *
   * A deadline for which `tick` always throws blocks all later deadlines.
   *
   * No command of the machine, and no `sessionEnded`, runs between a deadline and its tick. There are three exceptions,
   * which keep commands from waiting for a backlog:
   *
   * - The last `tick` threw, or left the deadline in the past because it does its work in parts.
   * - The tick is waiting because it has tried to add a job to a full queue.
   * - A command of the same millisecond set a deadline that had already passed.
   *
   * So a command that must never be late, such as a bid in an auction, should also compare the time itself.
   */
  readonly tick?: (state: State, ctx: StepContext) => void;
  /**
   * Figures for `status` and `/metrics`, such as the size of a table and its limit. Must be quick and change nothing.
   * Nodes always pass `ctx`, for figures such as an age.
   *
   * A name has up to 64 letters, digits, `_` and `.`. Values and limits must be finite and not negative. If the
   * function throws or returns an invalid gauge, the machine's own gauges are left out and the node logs a warning.
   */
  readonly gauges?: (state: State, ctx?: QueryContext) => readonly Gauge[];
  /**
   * Only for a state without a `Table`. With tables, nodes know what each live query has read, and ignore this.
   *
   * Returns every name whose data has changed after the log index `after`, or `undefined` if that is not known. A live
   * query then runs again only when one of its `names` has changed, so it must read nothing else. This function must be
   * fast and change nothing. It needs no new machine version.
   * @default every live query of the machine runs again after each change
   */
  readonly changedNames?: (state: State, after: number) => readonly string[] | undefined;
  /**
   * Only for a large state without a `Table`.
   *
   * Returns the state as an iterator of encodable values, ideally about 32 KiB each. The values must show the state at
   * the time of the call, even though commands keep changing it; `VersionedMap` does this. The first `next` is called
   * at once, so a generator sees the state before it changes. Nodes also call this function to measure the state
   * against the quota, so several iterators may be open at once.
   *
   * The default encodes the whole state in one step and blocks the replica meanwhile. On a slow machine that took 20 to
   * 50 ms per MB of small values, and twice as long to restore. It suits states up to about 1 MB.
   *
   * The state of a machine with this function may contain anything. A failed command is undone only if the state is a
   * `VersionedMap`, or a plain object of such maps, beside which it may have fields with any primitive. In any other
   * state, a command must finish its checks before it changes anything, and a query must change nothing.
   *
   * If this function throws or yields a value that cannot be encoded, the replicas keep running and their logs keep
   * growing. `status` reports that.
   *
   * Replicas compare the replies of a machine with this function, but not its writes. A subclass of `VersionedMap` is
   * not undone. Many small objects lengthen the garbage collector's pauses, so store bulky data as bytes, and prefer
   * `VersionedMap` to a large `Map`, which copies itself whenever it grows.
   * @default the state itself, which then consists of plain objects, arrays, Map, Set, Uint8Array, Date and primitives
   */
  readonly snapshot?: (state: State) => Iterator<unknown>;
  /** Begins to rebuild a state from the values of `snapshot`. Required with `snapshot`. */
  readonly restore?: () => StateRestoration<State>;
  /**
   * The oldest version whose data this definition reads as it is. With it, you edit the definition in place and raise
   * `version`. The definition then also runs the versions from this one on, and `ctx.version` says which one runs. The
   * cluster switches as soon as the last node with the old code stops.
   *
   * At the switch, the fields and tables that the state lacks come from `init`. A stored table that `init` lacks blocks
   * the switch. To rename or delete a table, or to change the shape of rows, use `previous` and `migrate`. `since` must
   * then exceed the version of `previous`, and `migrate` leads to version `since`.
   *
   * A spread does not copy it. It may be at most 1,000 below `version`.
   * @default `version`
   */
  readonly since?: number;
  /**
   * The previous version of this machine. A cluster keeps running it until every member can run the new one, and then
   * all members switch at the same log entry. Keep its definition unchanged, including its own `previous` for as long
   * as data of that version may exist.
   * @default none, so a node starts only on new data or on data of this version
   */
  readonly previous?: PreviousMachine<Previous>;
  /**
   * Converts the previous version's state into this version's. Required with `previous`, except in a spread such as
   * `{ ...v1, version: 2, previous: v1 }`, which keeps the state by default. It runs on every replica in
   * one blocking step and must be deterministic, like a command. It may reuse or change parts of the old state, but
   * must replace rather than modify values that a `snapshot` in progress has yet to yield. Keeping a `Table` takes no
   * time.
   *
   * If it throws, the cluster stays at the previous version with its state unchanged, and each replica's observer
   * receives the error. Fix it under the same version number and restart the nodes one by one. A replica that starts
   * from a snapshot also runs it on a copy of its state, and takes part in no upgrade if that fails. The replica
   * needs memory for both the state and the copy, but tables that `migrate` leaves unchanged are not copied.
   *
   * The result must have every field and table of this version's `init`, or the cluster stays at the previous version.
   * Rewriting a table blocks each node twice, first for a trial and then for the upgrade. If `migrate` writes to a
   * table that has indexes, it runs a third time, and calls wait while the nodes index the new rows. To avoid these
   * pauses, convert the rows afterwards, with a command that handles one page in each call.
   */
  readonly migrate?: (state: Previous) => State;
  /**
   * Turns off checks of this version. Without `clock` or `randomness`, handlers get the host's `Date`, or its
   * `Math.random` and `crypto.randomUUID`. Without `rows`, a row may be changed and not stored. Changing these three
   * needs a new version. Without `fields`, a state may lack fields of `init` other than tables, which suits a machine
   * that deletes such fields. `state` only warns of a state that is not plain data.
   *
   * An edit with `since` is refused if a stored object lacks a field that it has in `init`. `partial` lists the objects
   * whose fields your commands delete or replace, such as `["stock", "game.phase"]`. These stay as they are.
   *
   * With `since`, `fields` also fails a command or hook that puts `NaN` or an invalid `Date` in a field that the stored
   * row or object lacks, as `row.bids++` does on a row from before the edit. Changing `fields` then needs a new version.
   *
   * The `state` check examines only the first 10,000 values. It skips the rows of tables, and machines with their own
   * `snapshot`.
   *
   * The newest version's `state` also applies to the `previous` versions. An unknown name is ignored, with a
   * warning.
   *
   * `notices`, `gauges`, `changedNames`, `snapshot` and `restore` always get the host's clock and random numbers. So
   * does code that has saved the `Date` class or `Temporal.Now` outside the handler.
   *
   * After a command's first 2 MiB of rows, the `rows` check hands out proxies, which `v8.serialize` refuses. The check
   * can then miss a change to bytes that the command keeps in a variable while it handles another megabyte of rows. So
   * in a long loop, change bytes through their row, as in `row.bytes[0] = 1`.
   * @default every check is on
   */
  readonly checks?: { readonly [Check in "clock" | "randomness" | "rows" | "fields" | "state"]?: boolean } & {
    readonly partial?: readonly string[];
  };
  /** How clients send calls and report refusals. */
  readonly client?: ClientParts;
}

/** An earlier version of a machine, as `migrate` sees it. */
export interface PreviousMachine<State> extends AnyMachine {
  /** Determines the type of its state. */
  readonly init: () => State & object;
}

/** A replicated state machine, as `defineMachine` returns it. It is frozen. */
export interface Machine<
  Name extends string,
  State extends object,
  Commands extends Readonly<Record<string, AnyCommand<State>>>,
  Queries extends Readonly<Record<string, AnyQuery<State>>> = NoCalls,
  Notice = never,
> extends MachineParts<State, Notice, never> {
  /** Set by `defineMachine`. */
  readonly kind: "machine";
  /** An identifier, unique in the cluster. */
  readonly name: Name;
  /** Counts up from 1. */
  readonly version: number;
  /** The commands by name. */
  readonly commands: Commands;
  /** The queries by name. */
  readonly queries: Queries;
}

/** Any machine, whatever its state and calls are. Its fields are those of `Machine`. */
export interface AnyMachine {
  /** Set by `defineMachine`. */
  readonly kind: "machine";
  /** An identifier, unique in the cluster. */
  readonly name: string;
  /** Counts up from 1. */
  readonly version: number;
  /** The commands by name. */
  readonly commands: Readonly<Record<string, AnyCommand>>;
  /** The queries by name. */
  readonly queries: Readonly<Record<string, AnyQuery>>;
  /** Returns the empty state. */
  readonly init: () => object;
  /** The functions of each table's indexes. */
  readonly indexes?: object | undefined;
  /** Returns the notices that a session has not yet acted on. */
  readonly notices?: (state: never, session: SessionId) => readonly unknown[];
  /** Releases what a session holds. */
  readonly sessionEnded?: (state: never, session: SessionId, ctx: SessionEndContext) => void;
  /** Returns when `tick` is due. */
  readonly deadline?: ((state: never) => number | undefined) | undefined;
  /** Whether the handlers get `ctx.date`. */
  readonly calendar?: boolean;
  /** The queues to which it may add jobs. */
  readonly queues?: readonly string[];
  /** Returns the date at which `tick` is due. */
  readonly calendarDeadline?: ((state: never) => number | undefined) | undefined;
  /** Called when the deadline is reached. */
  readonly tick?: (state: never, ctx: StepContext) => void;
  /** Figures for monitoring. */
  readonly gauges?: (state: never, ctx?: QueryContext) => readonly Gauge[];
  /** The names that have changed after a log index. */
  readonly changedNames?: (state: never, after: number) => readonly string[] | undefined;
  /** The state in slices. */
  readonly snapshot?: (state: never) => Iterator<unknown>;
  /** Begins to build a state from slices. */
  readonly restore?: () => StateRestoration<object>;
  /** The oldest version that this definition runs. */
  readonly since?: number;
  /** The version before this one. */
  readonly previous?: AnyMachine;
  /** Converts the previous version's state into this version's. */
  readonly migrate?: (state: never) => object;
  /** The checks that are turned off. */
  readonly checks?: { readonly [Check in "clock" | "randomness" | "rows" | "fields" | "state"]?: boolean } & {
    readonly partial?: readonly string[];
  };
  /** How clients send calls and report refusals. */
  readonly client?: ClientParts;
}

/** The notices of a machine. */
export type NoticeOf<Of extends AnyMachine> = Of extends {
  readonly notices?: (state: never, session: SessionId) => readonly (infer Notice)[];
}
  ? Carried<Notice>
  : never;

/** What `defineMachine` takes. */
export type MachineDefinition<
  Name extends string,
  State extends object,
  Commands,
  Queries,
  Notice,
  Previous,
> = MachineDefinitionFields<Name, State, Commands, Queries, Notice, Previous> & {
  readonly name: NameCheck<Name>;
  readonly commands: NamesCheck<Commands, NoCalls>;
  readonly queries?: NamesCheck<Queries, Commands>;
};

/** The fields of a definition, before its names are checked. */
export interface MachineDefinitionFields<Name extends string, State, Commands, Queries, Notice, Previous>
  extends Omit<
    MachineParts<NoInfer<State>, Notice, Previous>,
    "init" | "tick" | "sessionEnded" | "notices" | "previous"
  > {
  /** An identifier, unique in the cluster: with several machines it is a member of the client. */
  readonly name: Name;
  /** Starts at 1. Increase it whenever the behaviour of a command or the shape of the state changes; see `since`. */
  readonly version: number;
  /** Returns the empty state, which must be an object and the same on every replica. */
  readonly init: () => Synchronous<State>;
  /** The calls that change the state. Each is executed once, in the same order on every replica. */
  readonly commands: Commands;
  /**
   * Called when the deadline is reached. It must advance or clear the deadline; see `MachineParts.tick`. An explicit
   * `undefined` says that this version is meant to drop the `tick` of `previous`.
   */
  readonly tick?: ((state: NoInfer<State>, ctx: StepContext & JobAdder & VersionContext) => void) | undefined;
  /** See `MachineParts.sessionEnded`. An explicit `undefined` drops that of `previous`. */
  readonly sessionEnded?:
    | ((state: NoInfer<State>, session: SessionId, ctx: SessionEndContext & VersionContext) => void)
    | undefined;
  /** See `MachineParts.notices`. An explicit `undefined` drops that of `previous`. */
  readonly notices?: ((state: NoInfer<State>, session: SessionId) => readonly Notice[]) | undefined;
  /**
   * The previous version of this machine, unchanged; see `MachineParts.previous`. A spread without a `migrate` of its
   * own keeps the state, which must therefore have this version's type.
   */
  readonly previous?:
    | PreviousMachine<Previous>
    | ([Previous] extends [never] ? PreviousMachine<NoInfer<State>> : never);
  /** The calls that only read the state. */
  readonly queries?: Queries;
}
