// A machine whose schemas have asynchronous checks that reject, for `rejecting-schema.test.ts`.
import { type } from "arktype";
import * as v from "valibot";
import * as z from "zod";
import * as z3 from "zod/v3";
import { command, defineMachine, query } from "../../../mod.ts";

async function rejectsAtOnce() {
  throw new Error("rejected at once");
}

async function rejectsLater() {
  await 0;
  throw new Error("rejected later");
}

const schemasWith = (check) => ({
  narrow: type("string").narrow(check),
  refine: z.string().refine(check),
  refine3: z3.string().refine(check),
  check: v.pipe(
    v.string(),
    v.check(() => check()),
  ),
  transform: v.pipe(
    v.string(),
    v.transform(() => [check(), check()]),
  ),
  fallback: v.fallback(v.number(), check),
  rawCheck: v.pipe(v.string(), v.rawCheck(check)),
});

/** Each call's name ends with `_` and its kind of schema. */
export function formsOf(replace = (schema) => schema) {
  const calls = (define) =>
    Object.fromEntries(
      [rejectsAtOnce, rejectsLater].flatMap((check) =>
        Object.entries(schemasWith(check)).map(([kind, schema]) => [
          `${define.name}${check.name}_${kind}`,
          define(replace(schema), () => "ran"),
        ]),
      ),
    );
  return defineMachine({
    name: "forms",
    version: 1,
    init: () => ({}),
    commands: calls(command),
    queries: calls(query),
  });
}

export const forms = formsOf();
