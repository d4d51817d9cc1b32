/**
 * A schema library drops the promise of an asynchronous check, and its rejection would end the process. So each promise
 * that is made during a parse is marked as handled.
 * @module
 */
import { mayMakePromise } from "../../kernel/machine/checks/asynchronous-input.ts";
import { guardParsing } from "../../kernel/machine/checks/input.ts";
import type { Schema } from "../../kernel/machine/definitions/definition.ts";
import { unlessThrown } from "../../kernel/util/unless-thrown.ts";

/** Bun's `promiseHooks` throw, and a browser has none. */
export function ignoreDroppedPromises(): void {
  const { process } = globalThis;
  if (process?.getBuiltinModule !== undefined && process.versions["bun"] === undefined) guardParsing(withHook);
}

function withHook<Result>(schema: Schema, parse: () => Result): Result {
  // After the first hook, V8 runs every `await` of the process more slowly. So a schema gets none without need.
  if (!mayMakePromise(schema)) return parse();
  const made: Promise<unknown>[] = [];
  // Deno has no hooks before 2.9.5, and a runtime that only imitates Node may have a stub that throws.
  const stop = unlessThrown(() =>
    process.getBuiltinModule("node:v8")?.promiseHooks?.onInit((promise) => void made.push(promise)),
  );
  try {
    return parse();
  } finally {
    stop?.();
    for (const promise of made) promise.catch(ignore);
  }
}

function ignore(): void {}
