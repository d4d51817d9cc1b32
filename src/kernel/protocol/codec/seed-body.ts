/**
 * Encodes and decodes the `tick` entry that puts a secret seed for the machines' random numbers into the log. The first
 * such entry is appended just before the upgrade that introduces seeds, so an older release may have to execute it. It
 * therefore looks like an entry which that release knows: a pause of zero length.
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
