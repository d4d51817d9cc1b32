/**
 * Provides `encodedLength`, with which a handler finds out how many bytes a value takes once it is encoded.
 * @module
 */
import { encodeShortLived } from "../protocol/codec/values.ts";

/**
 * The number of bytes that a value takes in a command, a reply or a snapshot. It is the same on every replica, so a
 * machine can use it to limit what it stores, and to keep a reply below `maxBodyBytes`.
 *
 * @throws {ViewstampError} `InvalidInput` if the value is not plain data, or is nested more than `maxDepth` levels deep
 */
export function encodedLength(value: unknown, maxDepth?: number): number {
  return encodeShortLived(value, maxDepth).length;
}
