/**
 * Encodes and decodes the `tick` entry that carries a secret seed for the machines' random numbers. The first seed is
 * appended just before the upgrade that introduces seeds. An older release may therefore have to execute the entry. To
 * that release, it looks like a pause of zero length.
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
