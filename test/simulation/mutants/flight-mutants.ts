/**
 * Mutants of `singleFlight`.
 * @module
 */
import { ONE_RESULT } from "../rules/one-result.ts";
import type { Mutant } from "./mutant.ts";

const FLIGHTS = "src/locks/machine/flights.ts";

export const FLIGHT_MUTANTS: readonly Mutant[] = [
  {
    name: "singleFlight: a caller that joins a running flight runs too",
    rules: [ONE_RESULT],
    patches: [
      { file: FLIGHTS, find: "current === undefined ? running(ctx)", replace: "!flight.result ? running(ctx)" },
    ],
  },
  {
    name: "singleFlight: a result is dropped when its callers have left",
    rules: [ONE_RESULT],
    patches: [{ file: FLIGHTS, find: "until: now + ttlMs", replace: "until: ctx.now" }],
  },
  {
    name: "singleFlight: the runner resolves without storing its result",
    rules: [ONE_RESULT],
    patches: [
      {
        file: "src/locks/recipes/flight-client.ts",
        find: 'await this.#repeat(member, "finishFlight", { value, ttlMs })',
        replace: "ttlMs >= 0",
      },
    ],
  },
];
