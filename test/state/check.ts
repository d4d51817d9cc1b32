// Checks the law on one run.
import type { Loose } from "../services/jobs/support.ts";
import { checkEmptying } from "./emptying.ts";
import { Law, type Options } from "./law.ts";
import { RELEASED_FAULTS } from "./released-faults.ts";
import { describe } from "./replica.ts";
import { generate } from "./runs.ts";
import { buildFor } from "./small-limits.ts";

export interface Verdict {
  entries: number;
  /** The name of the released fault that the run met. */
  exempted?: string;
  /** With the line that replays it. */
  violation?: string;
}

export function check(builds: Loose, seed: number, options: Options = {}): Verdict {
  const build = buildFor(builds, seed);
  const law = new Law(build, seed, options);
  try {
    const g = generate(build, seed, law.execute);
    if (!law.isExempt) {
      law.checkRestore();
      // An unchecked part of the run may have met any of them.
      for (const { machine, clearRemains } of law.fault ? RELEASED_FAULTS : [])
        clearRemains?.(g, law.replica.router.find(machine).state);
      checkEmptying(g, law.replica);
      law.checkRestore();
    }
    return { entries: g.seqno, exempted: law.fault?.name };
  } catch (error) {
    const entries = law.last!.seqno;
    const lines = [
      error.message,
      `after ${describe(law.last!)}`,
      `in ${law.replica.machine.versions.map(({ name, version }) => `${name} ${version}`).join(", ")}`,
      ...(law.fault ? [`since a released fault: ${law.fault.name}`] : []),
      ...(error.cause ?? error).stack.match(/^ +at .*/gm).filter((line) => !line.includes("/test/state/")),
      `replay: npm run state -- --seed ${seed} --trace --eager`,
    ];
    return { entries, violation: lines.join("\n") };
  }
}
