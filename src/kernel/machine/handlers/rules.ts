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
  /** A command fails if it changes a row without storing it, however many other rows it has read since. */
  readonly watchesEveryRow: boolean;
  /** The cluster's values also reach `Temporal.Now`, and a library that has captured `Math.random` or `Date.now`. */
  readonly reachesLibraries: boolean;
  /** A result of `migrate` that lacks a field of `init` fails the migration. */
  readonly needsEveryField: boolean;
  /** In a definition with `since`, a handler fails if it puts `NaN` in a field that a stored object lacks. */
  readonly checksLackingFields: boolean;
  /** A failed command is rolled back even with a custom `snapshot`, if the state consists of `VersionedMap`s. */
  readonly undoesMaps: boolean;
  /** `undoesMaps` also applies if the state has further fields that are numbers, strings, booleans or bigints. */
  readonly undoesScalars: boolean;
  /** `undoesMaps` also applies if the state has further fields of any primitive type. */
  readonly undoesPrimitives: boolean;
  /** Random numbers come from the log's secret seed, and so does `crypto.randomUUID()`. */
  readonly usesSeed: boolean;
  /** A scan throws if a bound or cursor has other types than the keys. In a query it does so at every level. */
  readonly checksBounds: boolean;
  /** Indexes are derived data: digests omit them, a restore rebuilds missing ones, and they cannot fail an upgrade. */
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
    checksLackingFields: level >= FEATURE_LEVELS.edits,
    undoesMaps: level >= FEATURE_LEVELS.undoOfMaps,
    undoesScalars: level >= FEATURE_LEVELS.undoOfScalars,
    undoesPrimitives: level >= FEATURE_LEVELS.undoOfPrimitives,
    usesSeed: level >= FEATURE_LEVELS.secretSeeds,
    checksBounds: level >= FEATURE_LEVELS.checkedBounds,
    derivesIndexes: level >= FEATURE_LEVELS.derivedIndexes,
  });
}

export function newestRules(): HandlerRules {
  return rulesAt(NEWEST_FEATURE_LEVEL);
}
