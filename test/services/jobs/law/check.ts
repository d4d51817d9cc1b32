// The law: sleeps, waits and crashes are invisible to a handler whose effects are in steps.
import { isDeepStrictEqual } from "node:util";
import { generate } from "./programs.ts";
import { runDurably, runStraight } from "./worlds.ts";

/** Capturing stacks would take a large part of a law's time. */
export function withoutStacks(): Disposable {
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  return { [Symbol.dispose]: () => void (Error.stackTraceLimit = stackTraceLimit) };
}

export interface Campaign {
  readonly firstSeed?: number;
  readonly handlers: number;
  /** Every handler runs with one crash, and each of this many with a crash at every point in turn. */
  readonly exhaustiveEvery?: number;
  readonly maxViolations?: number;
  /** For a copy of this folder in release 0.4.0. */
  readonly isReleased?: boolean;
}

export async function checkLaw({
  firstSeed = 1,
  handlers,
  exhaustiveEvery = 1,
  isReleased = false,
  maxViolations = Infinity,
}: Campaign) {
  using _ = withoutStacks();
  const violations: string[] = [];
  let runs = 0;
  for (let seed = firstSeed, checked = 0; checked < handlers && violations.length < maxViolations; seed++) {
    const program = generate(seed, isReleased);
    const expected = await runStraight(program);
    // If two calls end in the same millisecond, either may come first.
    if (expected.hasTie) continue;
    const isExhaustive = checked++ % exhaustiveEvery === 0;
    const crashes = [-1];
    for (const crashAt of crashes) {
      const { outcome, points } = await runDurably(program, crashAt);
      runs++;
      if (crashAt === -1) crashes.push(...(isExhaustive ? Array(points).keys() : [seed % points]));
      if (isDeepStrictEqual(outcome, expected.outcome)) continue;
      const texts = [program, expected.outcome, outcome].map((part) => JSON.stringify(part));
      const crash = crashAt === -1 ? "no crash" : `crash at ${crashAt}`;
      violations.push(`seed ${seed}, ${crash}\n  program  ${texts[0]}\n  expected ${texts[1]}\n  found    ${texts[2]}`);
      break;
    }
  }
  return { runs, violations };
}
