export * from "../../../src/testing/conformance/storage-calls.ts";

/** The code of the error that it rejects with. */
export async function codeOf(promise: Promise<unknown>): Promise<unknown> {
  try {
    await promise;
  } catch (error) {
    return (error as { code?: unknown }).code;
  }
  return "none";
}

/** What the kernel's lock leaves in a directory. */
export const MUTEX = globalThis.process?.platform === "win32" ? [] : ["mutex"];
