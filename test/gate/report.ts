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
function skipsIn(output: string): Skip[] {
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
  if (reason === "" && passed !== total) reason = `${passed} of ${total} passed`;
  if (reason === "") return { passed, failed: 0, reason };
  return { passed, failed: Math.max(1, total - passed), reason };
}

/** As Node, Bun and Deno print it. The warnings that viewstamp gives on purpose begin with its name. */
const RUNTIME_WARNING = /\(node:\d+\) (?:\[\w+\] )?(\w*Warning): (?!viewstamp: )/;

function failureOf(outcome: Outcome): string {
  if (outcome.timedOut) return "killed at its time limit";
  if (outcome.code !== 0) return `exit code ${outcome.code}`;
  if (outcome.strays > 0) return `left ${outcome.strays} processes behind`;
  const [, warning] = RUNTIME_WARNING.exec(outcome.output) ?? [];
  return warning === undefined ? "" : `the runtime printed a ${warning}`;
}

function lastCount(output: string, label: string): number {
  const lines = [...output.matchAll(new RegExp(`^ +${label}: +(\\d+)`, "gm"))];
  return Number(lines.at(-1)?.[1] ?? 0);
}

const COSTLIEST_SHOWN = 10;
const seconds = (ms: number) => `${(ms / 1000).toFixed(1)} s`;

export class Report {
  passed = 0;
  failed = 0;
  readonly #failures: string[] = [];
  readonly #costs: { readonly name: string; readonly cpuMs: number }[] = [];
  readonly #skips: Skip[] = [];
  readonly #isStrict: boolean;
  readonly #print: (line: string) => void;

  /** In a strict run, a skip for a missing program or right is a failure. */
  constructor(isStrict = false, print: (line: string) => void = console.log) {
    this.#isStrict = isStrict;
    this.#print = print;
  }

  add(name: string, { output, cpuMs }: Outcome, { passed, failed, reason }: Verdict): void {
    this.passed += passed;
    this.failed += failed;
    this.#costs.push({ name, cpuMs });
    const skips = skipsIn(output);
    for (const skip of skips) this.skip({ ...skip, title: `${name}: ${skip.title}` });
    const skipped = skips.length > 0 ? `, ${skips.length} skipped` : "";
    const line = `${name}  ${passed}/${passed + failed}${skipped}  ${seconds(cpuMs)}`;
    if (failed === 0) return this.#print(`${passed > 0 ? "ok  " : "skip"}  ${line}`);
    this.#failures.push(`${name}: ${reason}`);
    this.#print(`FAIL  ${line}  ${reason}\n${output.trimEnd().replace(/^/gm, "      | ")}`);
  }

  skip(skip: Skip): void {
    this.#skips.push(skip);
    if (!this.#isStrict || skip.kind !== "missing") return;
    this.failed++;
    this.#failures.push(`${skip.title}: ${skip.reason}`);
  }

  /** Prints the costliest files, the skips, the failures and the counts; the counts are the last line. */
  close(): void {
    const totalMs = this.#costs.reduce((sum, { cpuMs }) => sum + cpuMs, 0);
    this.#print(`\n-- the costliest files, of ${seconds(totalMs)} of CPU time in ${seconds(performance.now())}`);
    for (const { name, cpuMs } of this.#costs.sort((a, b) => b.cpuMs - a.cpuMs).slice(0, COSTLIEST_SHOWN))
      this.#print(`${seconds(cpuMs).padStart(9)}  ${name}`);
    this.#print("");
    this.#listSkips("expected", "skipped");
    this.#listSkips("missing", "NOT TESTED, because this machine lacks a program or a right");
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
