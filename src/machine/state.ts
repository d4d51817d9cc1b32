/**
 * The state of one machine as a whole: the empty one, and its way into a snapshot and back.
 * @module
 */
import { badMessage } from "../protocol/codec/bytes.ts";
import { decodeValue, encodeValue, STATE_DEPTH } from "../protocol/codec/values.ts";
import { ViewstampError } from "../protocol/errors.ts";
import type { StateRestoration } from "./definition.ts";
import { isThenable, type Parts } from "./parts.ts";

/** So many values of a snapshot are looked at where some stand for all. */
const SAMPLE = 100;

/** Runs a part of the user's; throws what the caller wants to be thrown. */
type Attempt = <Result>(part: () => Result) => Result;

/** @throws {ViewstampError} `InvalidOptions` */
export function emptyState(parts: Parts): object {
  const of = `init of machine "${parts.name}"`;
  const state = attempt(parts.init, `${of} failed`);
  if (!isState(state)) {
    const wanted = "must return the empty state: an object that commands can change, not a promise";
    throw new ViewstampError("InvalidOptions", `${of} ${wanted}`);
  }
  if (parts.snapshot === undefined) {
    attempt(
      () => encodeValue(state, STATE_DEPTH),
      `${of} returned a state that cannot be encoded, so the definition needs snapshot and restore`,
    );
  }
  return state;
}

/** The compiler sees to it, but not for whoever writes JavaScript. */
export function isState(value: unknown): value is object {
  return typeof value === "object" && value !== null && !isThenable(value);
}

function attempt<Result>(part: () => Result, otherwise: string): Result {
  try {
    return part();
  } catch (cause) {
    const why = cause instanceof Error ? `: ${cause.message}` : "";
    throw new ViewstampError("InvalidOptions", `${otherwise}${why}`, { cause });
  }
}

/** The state as it is now, as encoded values, whatever happens to it while they are taken. */
export function encodedState(parts: Parts, state: object, must: Attempt): Iterator<Uint8Array> {
  const { snapshot } = parts;
  if (snapshot !== undefined) return encodedSlices(() => snapshot(state), must);
  return [must(() => encodeValue(state, STATE_DEPTH))][Symbol.iterator]();
}

/** The first slice is taken at once, for a generator begins only with it. */
function encodedSlices(snapshot: () => Iterator<unknown>, must: Attempt): Iterator<Uint8Array> {
  const source = must(snapshot);
  const pull = (): IteratorResult<Uint8Array, undefined> =>
    must(() => {
      const { done, value } = source.next();
      return done === true ? { done, value: undefined } : { done: false, value: encodeValue(value, STATE_DEPTH) };
    });
  let ahead: IteratorResult<Uint8Array, undefined> | undefined = pull();
  return {
    next: () => {
      const result = ahead ?? pull();
      ahead = result.done === true ? result : undefined;
      return result;
    },
    return: () => {
      const open = ahead?.done !== true;
      ahead = { done: true, value: undefined };
      if (open) must(() => source.return?.());
      return ahead;
    },
  };
}

export function restorationOf(parts: Parts): StateRestoration<object> {
  const restoration = parts.restore?.();
  if (restoration === undefined) return new WholeRestoration();
  return {
    chunk: (value) => restoration.chunk(value),
    finish: () => {
      const state: unknown = restoration.finish();
      if (!isState(state)) throw new TypeError("finish did not return a state");
      return state;
    },
  };
}

/**
 * What a snapshot would make of it, in steps, while commands go on changing it; each tells how many bytes it took.
 * @throws whatever the machine does
 */
export function* copying(parts: Parts, state: object): Generator<number, object> {
  const restoration = restorationOf(parts);
  const values = encodedState(parts, state, (part) => part());
  try {
    for (let next = values.next(); next.done !== true; next = values.next()) {
      restoration.chunk(decodeValue(next.value, STATE_DEPTH));
      yield next.value.length;
    }
  } finally {
    values.return?.();
  }
  return restoration.finish();
}

/**
 * Begins a snapshot that goes on while the state changes; what it gives says whether the values after the first stayed as they were.
 * Some are enough to tell.
 */
export function watchSnapshot(parts: Parts, state: object): () => void {
  if (parts.snapshot === undefined) return () => {};
  const begin = (): Iterator<Uint8Array> => encodedState(parts, state, (part) => part());
  const before = firstOf(begin());
  const inProgress = begin();
  return () => {
    const isSame = firstOf(inProgress).every((bytes, at) => sameBytes(bytes, before[at]));
    if (!isSame)
      throw new TypeError(
        "values were changed in place while a snapshot was reading them; replace them with new values instead",
      );
  };
}

function firstOf(values: Iterator<Uint8Array>): Uint8Array[] {
  const first: Uint8Array[] = [];
  for (let next = values.next(); next.done !== true; next = values.next()) if (first.push(next.value) === SAMPLE) break;
  values.return?.();
  return first;
}

function sameBytes(a: Uint8Array, b: Uint8Array | undefined): boolean {
  return a.length === b?.length && a.every((byte, at) => byte === b[at]);
}

/** The state that these values are of. @throws whatever the machine does */
export function stateOf(parts: Parts, values: Iterator<Uint8Array>): object {
  const restoration = restorationOf(parts);
  for (let next = values.next(); next.done !== true; next = values.next())
    restoration.chunk(decodeValue(next.value, STATE_DEPTH));
  return restoration.finish();
}

/** The default: one value, which is the state. */
class WholeRestoration implements StateRestoration<object> {
  #state: unknown;

  chunk(value: unknown): void {
    if (this.#state !== undefined) throw badMessage("the snapshot has more than one state");
    this.#state = value;
  }

  finish(): object {
    if (typeof this.#state !== "object" || this.#state === null) throw badMessage("the snapshot has no state");
    return this.#state;
  }
}
