/**
 * Recognises and creates Node's `Buffer` without depending on it. Browsers have no such class, so there all bytes stay
 * a `Uint8Array`.
 * @module
 */
const runtime = globalThis as { readonly Buffer?: { isBuffer(value: unknown): boolean; readonly prototype: object } };

export function isBuffer(value: unknown): boolean {
  return runtime.Buffer?.isBuffer(value) === true;
}

/** Turns the array into a `Buffer` in place, by changing its prototype. */
export function turnIntoBuffer(bytes: Uint8Array): Uint8Array {
  return runtime.Buffer === undefined ? bytes : Object.setPrototypeOf(bytes, runtime.Buffer.prototype);
}
