/**
 * Surrounds one execution of a user's handler or hook with the safeguards that keep replicas equal
 * (docs/internals/machines.md#guards). It replaces the clock and the random numbers, and gives the handler a
 * transaction on the state, which is committed only if the handler succeeds.
 * @module
 */

import type { EntryContext } from "../../protocol/machine.ts";
import { ORIGIN, type Viewstamp } from "../../protocol/view.ts";
import { keyDigest } from "../../util/digests.ts";
import { checkChanges, checkFields, checkRow } from "../checks/lacking-fields.ts";
import { LostChanges } from "../checks/lost-changes.ts";
import { endTraps } from "../checks/row-traps.ts";
import { RowWatch } from "../checks/row-watch.ts";
import type { Parts } from "../definitions/parts.ts";
import { PlainState } from "../plain/plain-state.ts";
import { Transaction } from "../plain/transaction.ts";
import { MapTransaction } from "../runner/map-transaction.ts";
import { BorrowedFields, type NewFields } from "../runner/new-fields.ts";
import { TableState } from "../tables/table-state.ts";
import { replaceGlobals, restoreGlobals } from "./globals.ts";
import { type Source, type Stream, uuidOf } from "./random-streams.ts";
import { type HandlerRules, newestRules } from "./rules.ts";
import { refuseInIndex, runningHandler } from "./running-handler.ts";
import { Sfc32 } from "./step-context.ts";

/** The context in which a handler runs: a log entry, a query, or a hook on this node alone. */
export interface Occasion {
  /** The cluster's date. A hook that runs on one node alone has none. */
  readonly date?: (() => number) | undefined;
  /** The log entry, if the handler runs on every replica. */
  readonly viewstamp?: Viewstamp | undefined;
  /** Returns the entry's secret random stream. Without a stream, random numbers are derived from the viewstamp. */
  readonly secret?: ((source: Source) => Stream | undefined) | undefined;
  /** Set for `init`, which has no secret stream: an id from the viewstamp would be the same in every cluster. */
  readonly keepsHostsUuid?: true;
  /** Called when the handler reads the clock or a random number, whether it gets the cluster's value or the host's. */
  readonly onImpure?: (() => void) | undefined;
}

export class HandlerExecution {
  readonly #rules: HandlerRules;
  readonly #rows: LostChanges | RowWatch | undefined;
  readonly #maps: MapTransaction | undefined;
  readonly #transaction: Transaction | undefined;
  readonly #tables: TableState | undefined;
  readonly #borrowed: BorrowedFields | undefined;
  readonly #stored: object;
  readonly #checksFields: boolean;
  /** The state for the handler. */
  readonly state: object;

  /** `state` is omitted for `init` and `migrate`, which return a state. */
  constructor(parts: Parts, rules: HandlerRules, occasion: Occasion, state?: object, newFields?: NewFields) {
    const { date, viewstamp, onImpure } = occasion;
    const { name, checks, snapshot } = parts;
    const { isStrict } = rules;
    this.#rules = rules;
    if (state instanceof TableState) this.#tables = state;
    else if (state instanceof PlainState) this.#transaction = new Transaction(state);
    else if (rules.undoesMaps && snapshot !== undefined && state !== undefined)
      this.#maps = MapTransaction.begin(state, rules);
    this.#stored = this.#tables?.view() ?? this.#transaction?.state ?? state ?? {};
    this.#borrowed = newFields && new BorrowedFields(this.#stored, newFields);
    this.state = this.#borrowed?.state ?? this.#stored;
    const mayHaveTables = state === undefined || this.#tables !== undefined;
    // A state with its own `snapshot` is never copied, so row proxies that `migrate` moved into it would stay there.
    const mayTrap = rules.watchesEveryRow && snapshot === undefined;
    if (isStrict && mayHaveTables && viewstamp !== undefined && checks?.rows !== false)
      this.#rows = mayTrap ? new RowWatch() : new LostChanges();
    const rows = this.#rows;
    const running = runningHandler();
    running.rows = rows;
    // This includes a node that stands in: it may execute commands that the old code never has.
    this.#checksFields = rules.checksLackingFields && parts.writtenFor !== undefined && checks?.fields !== false;
    running.checkNaN = this.#checksFields ? (table, key, row) => checkRow(this.#stored, table, key, row) : undefined;
    running.isLenient = !isStrict;
    const isQuery = date !== undefined && viewstamp === undefined;
    running.takesAnyBound = !rules.checksBounds && !isQuery;
    running.keepsKinds = rules.keepsKinds;
    running.keepsHoles = rules.keepsHoles;
    if (!isStrict) return;
    const entry = checks?.randomness === false ? undefined : viewstamp;
    const secret = rules.usesSeed ? occasion.secret : undefined;
    const drawing = <Value>(source: Source, draw: (stream: Stream) => Value): (() => Value | undefined) | undefined =>
      reported(entry && drawingFrom(entry, name, source, secret, draw), onImpure);
    replaceGlobals({
      date: reported(checks?.clock === false ? undefined : date, onImpure),
      reachesTemporal: rules.reachesLibraries,
      random: drawing("", numberOf),
      uuid: rules.usesSeed && !occasion.keepsHostsUuid ? drawing(" uuid", uuidOf) : undefined,
      kept: rules.reachesLibraries ? { random: drawing(" kept", numberOf) } : undefined,
      hasProxies: rows instanceof RowWatch ? () => rows.hasTraps : this.#transaction && (() => true),
      stringifiesGuards: this.#transaction !== undefined && rules.keepsKinds,
    });
  }

  /** True if the handler's changes can be rolled back. */
  get isAtomic(): boolean {
    return this.#tables !== undefined || this.#transaction !== undefined || this.#maps !== undefined;
  }

  /** See `Transaction.encodable`. */
  encodable(result: unknown): unknown {
    return this.#transaction === undefined ? result : this.#transaction.encodable(result);
  }

  /** @throws {TypeError} if a row of this state was changed but not stored */
  checkRows(state: object): void {
    this.#rows?.check(state);
  }

  get keepsHoles(): boolean {
    return this.#rules.keepsHoles;
  }

  /** Commits the changes, and reports their digest. @throws if they cannot be stored, and then commits nothing */
  commit({ onWrite }: EntryContext): void {
    this.#borrowed?.store();
    this.checkRows(this.#stored);
    this.#tables?.commit(this.#stored, this.#rules, this.#checksFields ? checkFields : undefined);
    this.#maps?.commit();
    const digest =
      this.#tables?.digest(this.#rules) ?? this.#transaction?.commit(this.#checksFields ? checkChanges : undefined);
    if (digest !== undefined && this.#rules.isStrict) onWrite?.(digest);
  }

  /** Restores the real globals. Call this when the user's code has returned, before any error listener runs. */
  leave(): void {
    const running = runningHandler();
    running.rows = undefined;
    running.checkNaN = undefined;
    running.isLenient = false;
    running.takesAnyBound = false;
    running.keepsKinds = false;
    running.keepsHoles = false;
    restoreGlobals();
    endTraps();
  }

  /** Calls `leave`, and discards the changes that were not committed. */
  end(): void {
    this.leave();
    this.#transaction?.end();
    this.#maps?.end();
  }
}

function drawingFrom<Value>(
  entry: Viewstamp,
  machine: string,
  source: Source,
  secret: Occasion["secret"],
  draw: (stream: Stream) => Value,
): () => Value {
  let stream: Stream | undefined;
  return () => {
    refuseInIndex("a random number");
    return draw((stream ??= secret?.(source) ?? new Sfc32(entry, keyDigest(machine + source))));
  };
}

function numberOf(stream: Stream): number {
  return stream.next();
}

function reported<Value>(
  read: (() => Value) | undefined,
  onImpure: Occasion["onImpure"],
): (() => Value | undefined) | undefined {
  if (onImpure === undefined) return read;
  return () => {
    onImpure();
    return read?.();
  };
}

/** Runs `init` or `migrate`, which return a state. */
export function built<State>(parts: Parts, rules: HandlerRules, occasion: Occasion, build: () => State): State {
  const execution = new HandlerExecution(parts, rules, occasion);
  try {
    const state = build();
    execution.checkRows(Object(state));
    return state;
  } finally {
    execution.end();
  }
}

/**
 * Runs index functions outside a log entry. The dummy date and viewstamp make sure that the clock and `Math.random` are
 * replaced, so that they throw in an index function, as they do during a command.
 */
export function asIndexing<Result>(parts: Parts, work: () => Result): Result {
  return built(parts, newestRules(), { date: () => 0, viewstamp: ORIGIN }, work);
}
