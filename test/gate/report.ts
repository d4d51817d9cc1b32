// Counts tests and prints one line for each thing that ran.
import type { Need } from "../harness/needs.ts";
import type { Outcome } from "./process.ts";

export interface Verdict {
  readonly passed: number;
  readonly failed: number;
  /** Empty if the suite passed. */
  readonly reason: string;
}

export interface Skip {
  readonly title: string;
  readonly reason: string;
  readonly kind: Need["kind"];
}

/** The tests that a uvu program skipped. One that did not say why may lack anything. */
export function skipsIn(output: string): Skip[] {
  const explained: Skip[] = [...output.matchAll(/^SKIP (\{.*\})$/gm)].map(([, json]) => JSON.parse(json!));
  const unexplained: Skip = { title: "a test", reason: "gives no reason; see test/harness/needs.ts", kind: "missing" };
  return [...explained, ...Array.from({ length: lastCount(output, "Skipped") - explained.length }, () => unexplained)];
}

/** A command that is one test by itself. */
export function judgeCommand(outcome: Outcome): Verdict {
  const reason = failureOf(outcome);
  return reason === "" ? { passed: 1, failed: 0, reason } : { passed: 0, failed: 1, reason };
}

/**
 * A uvu program. Its exit code alone proves nothing: it is 0 when a hook throws, when a test throws
 * something that is no Error, and when `run()` was never called.
 */
export function judgeSuite(outcome: Outcome): Verdict {
  const total = lastCount(outcome.output, "Total");
  const passed = lastCount(outcome.output, "Passed");
  let reason = failureOf(outcome);
  if (reason === "" && total + lastCount(outcome.output, "Skipped") === 0) reason = "ran no test";
  if (reason === "" && passed !== total) reason = `${passed} of ${total} passed, yet exit code 0`;
  if (reason === "") return { passed, failed: 0, reason };
  return { passed, failed: Math.max(1, total - passed), reason };
}

function failureOf(outcome: Outcome): string {
  if (outcome.timedOut) return `killed after ${Math.round(outcome.elapsedMs)} ms`;
  if (outcome.signal !== null) return `ended by ${outcome.signal}`;
  if (outcome.code !== 0) return `exit code ${outcome.code}`;
  if (outcome.strays > 0) return `left ${outcome.strays} processes behind`;
  return "";
}

function lastCount(output: string, label: string): number {
  const lines = [...output.matchAll(new RegExp(`^ +${label}: +(\\d+)`, "gm"))];
  return Number(lines.at(-1)?.[1] ?? 0);
}

const SLOWEST_SHOWN = 10;

export class Report {
  passed = 0;
  failed = 0;
  #reused = 0;
  readonly #failures: string[] = [];
  readonly #times: { readonly name: string; readonly ms: number }[] = [];
  readonly #skips: Skip[] = [];
  readonly #leftOut: string[] = [];
  readonly #isStrict: boolean;
  readonly #print: (line: string) => void;

  /** In a strict run, a skip for a missing program or right is a failure. */
  constructor(isStrict = false, print: (line: string) => void = console.log) {
    this.#isStrict = isStrict;
    this.#print = print;
  }

  add(name: string, outcome: Outcome, verdict: Verdict): void {
    this.passed += verdict.passed;
    this.failed += verdict.failed;
    this.#times.push({ name, ms: outcome.elapsedMs });
    const skips = skipsIn(outcome.output);
    for (const skip of skips) this.skip({ ...skip, title: `${name}: ${skip.title}` });
    const skipped = skips.length > 0 ? `, ${skips.length} skipped` : "";
    const counts = `${verdict.passed}/${verdict.passed + verdict.failed}${skipped}`;
    const line = `${name}  ${counts}  ${Math.round(outcome.elapsedMs)} ms`;
    if (verdict.failed === 0) {
      this.#print(`${verdict.passed > 0 ? "ok  " : "skip"}  ${line}`);
      return;
    }
    this.#failures.push(`${name}: ${verdict.reason}`);
    this.#print(`FAIL  ${line}  ${verdict.reason}`);
    this.#print(outcome.output.trimEnd().replace(/^/gm, "      | "));
  }

  reuse(name: string, { passed, skips, at }: { passed: number; skips: Skip[]; at: string }): void {
    this.passed += passed;
    this.#reused++;
    for (const skip of skips) this.skip({ ...skip, title: `${name}: ${skip.title}` });
    this.#print(`reused  ${name}  ${passed}/${passed}  from ${at}`);
  }

  fail(text: string): void {
    this.failed++;
    this.#failures.push(text);
  }

  skip(skip: Skip): void {
    this.#skips.push(skip);
    if (this.#isStrict && skip.kind === "missing") this.fail(`${skip.title}: ${skip.reason}`);
  }

  /** Notes suites that run only with `--all`. */
  leaveOut(files: readonly string[]): void {
    this.#leftOut.push(...files);
  }

  /** Prints the slowest jobs, the skips, the failures and the counts; the counts are the last line. */
  close(): void {
    if (this.#times.length > SLOWEST_SHOWN) {
      this.#print(`\n-- the slowest of ${this.#times.length} jobs`);
      for (const { name, ms } of this.#times.sort((a, b) => b.ms - a.ms).slice(0, SLOWEST_SHOWN))
        this.#print(`${(ms / 1000).toFixed(1).padStart(7)} s  ${name}`);
      this.#print("");
    }
    this.#listSkips("expected", "skipped");
    this.#listSkips("missing", "NOT TESTED, because this machine lacks a program or a right");
    if (this.#leftOut.length > 0) {
      const folders = [...new Set(this.#leftOut.map((file) => file.split("/")[1]))].sort();
      this.#print("-- left out of this short run; npm test -- --all has them");
      this.#print("the linter, the checks of the package, fresh seeds, and most suites on further runtimes");
      this.#print(`${this.#leftOut.length} suites in ${folders.join(", ")}\n`);
    }
    if (this.#reused > 0) this.#print(`${this.#reused} verdicts reused, ${this.#times.length} checks run`);
    for (const failure of this.#failures) this.#print(`failed: ${failure}`);
    this.#print(`${this.passed} passed, ${this.failed} failed`);
  }

  #listSkips(kind: Skip["kind"], heading: string): void {
    const skips = this.#skips.filter((skip) => skip.kind === kind);
    if (skips.length === 0) return;
    this.#print(`-- ${skips.length} ${heading}`);
    for (const reason of new Set(skips.map((skip) => skip.reason))) {
      this.#print(reason);
      for (const skip of skips) if (skip.reason === reason) this.#print(`    ${skip.title}`);
    }
    this.#print("");
  }
}
