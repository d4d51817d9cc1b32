/**
 * Says which safeguards apply to users' handlers at each *feature level*, the version of the whole cluster's behaviour.
 * A release may add a safeguard only at a new level, so that an old log entry replays exactly as it first ran.
 * @module
 */
import type { Keeping } from "../../protocol/codec/stored.ts";
import { FEATURE_LEVELS, NEWEST_FEATURE_LEVEL } from "../../protocol/machine-versions.ts";

export interface HandlerRules extends Keeping {
  /** A handler gets the cluster's clock and random numbers, and a failed command leaves a plain state unchanged. */
  readonly isStrict: boolean;
  /** A changed row that is not stored fails a command however many rows it has read since. */
  readonly watchesEveryRow: boolean;
  /** The cluster's values also reach `Temporal.Now`, and a library that has captured `Math.random` or `Date.now`. */
  readonly reachesLibraries: boolean;
  /** A result of `migrate` that lacks a field of `init` fails the migration. */
  readonly needsEveryField: boolean;
  /** A failed command leaves a state unchanged that has its own `snapshot` and consists of `VersionedMap`s. */
  readonly undoesMaps: boolean;
  /** Such a state may also have fields that are a number, a string, a boolean or a bigint. */
  readonly undoesScalars: boolean;
  /** Its fields may be any primitive. */
  readonly undoesPrimitives: boolean;
  /** Random numbers come from the log's secret seed, and so does `crypto.randomUUID()`. */
  readonly usesSeed: boolean;
  /** A scan refuses a bound or a cursor that does not fit the keys. A query does so at any level. */
  readonly checksBounds: boolean;
  /** No digest includes an index, a restore builds one that is missing, and no index fails an upgrade entry. */
  readonly derivesIndexes: boolean;
}

const BY_LEVEL: HandlerRules[] = [];

/** Returns the same object for the same feature level. */
export function rulesAt(level: number): HandlerRules {
  return (BY_LEVEL[level] ??= {
    isStrict: level >= FEATURE_LEVELS.strictHandlers,
    keepsKinds: level >= FEATURE_LEVELS.keptKinds,
    keepsHoles: level >= FEATURE_LEVELS.keptHoles,
    watchesEveryRow: level >= FEATURE_LEVELS.rowTraps,
    reachesLibraries: level >= FEATURE_LEVELS.keptGlobals,
    needsEveryField: level >= FEATURE_LEVELS.wholeMigrations,
    undoesMaps: level >= FEATURE_LEVELS.undoOfMaps,
    undoesScalars: level >= FEATURE_LEVELS.undoOfScalars,
    undoesPrimitives: level >= FEATURE_LEVELS.undoOfPrimitives,
    usesSeed: level >= FEATURE_LEVELS.secretSeeds,
    checksBounds: level >= FEATURE_LEVELS.checkedBounds,
    derivesIndexes: level >= FEATURE_LEVELS.derivedIndexes,
  });
}

/** The rules of the newest feature level of this build. */
export function newestRules(): HandlerRules {
  return rulesAt(NEWEST_FEATURE_LEVEL);
}
