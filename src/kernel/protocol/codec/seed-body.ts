/**
 * The body of the `tick` entry that logs a secret seed. One such entry precedes the switch to the feature level of seeds,
 * and stays in the log if the switch is lost. So it has the form of a pause of no time, which older releases execute.
 * @module
 */
import { decodeValue, encodeValue } from "./values.ts";

export function encodeSeed(seed: Uint8Array): Uint8Array {
  return encodeValue({ pausedMs: 0, seed });
}

/** `undefined` for the body of any other tick. */
export function seedIn(body: Uint8Array): Uint8Array | undefined {
  const { seed } = Object(body.length === 0 ? undefined : decodeValue(body));
  return seed instanceof Uint8Array ? new Uint8Array(seed) : undefined;
}
