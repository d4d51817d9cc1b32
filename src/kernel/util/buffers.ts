/**
 * Compares byte arrays, and recognises and creates Node's `Buffer` without depending on it. Browsers have no such
 * class, so there all bytes stay a `Uint8Array`.
 * @module
 */
const runtime = globalThis as { readonly Buffer?: { isBuffer(value: unknown): boolean; readonly prototype: object } };

export function areSameBytes(a: Uint8Array, b: Uint8Array | undefined): boolean {
  if (a.length !== b?.length) return false;
  if (a !== b) for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return true;
}

export function isBuffer(value: unknown): boolean {
  return runtime.Buffer?.isBuffer(value) === true;
}

/** Turns the array into a `Buffer` in place, by changing its prototype. */
export function turnIntoBuffer(bytes: Uint8Array): Uint8Array {
  return runtime.Buffer === undefined ? bytes : Object.setPrototypeOf(bytes, runtime.Buffer.prototype);
}
