// The stored verdicts of `release:check`. Law: a verdict is reused only if its check passed whole on the same inputs,
// and with no more patience.
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from "node:fs";
import { join, posix } from "node:path";
import type { Outcome } from "./process.ts";
import type { Job } from "./queue.ts";
import { type Report, skipsIn, type Verdict } from "./report.ts";
import { rowOf } from "./table.ts";

/** Test code counts only for the checks that reach it. The code that starts and judges them counts for all. */
const TEST_CODE = /^test\/.*\.[cm]?[jt]s$/;
const RUNNER =
  /^test\/(run|runtimes|gate\/(bundles|checks|process|queue|report|verdicts)|harness\/program|package\/install)\.ts$/;

/**
 * Every other file is an input of every check, except that these kinds count only for code that mentions their kind,
 * and that an example counts only for code that can read it. The first kind that matches a file decides.
 */
const KINDS = [
  { path: /\.md$|^docs\//, mention: /\.md\b|\bdocs\b/ },
  { path: /\/seeds\.json$/, mention: /seeds\.json/ },
  { path: /^\.(github|ci)\//, mention: /\.(github|ci)\b|ls-files/ },
];

/**
 * Code can read any example if it does not write the example's folder out, or if it uses the tarball or lists all
 * files.
 */
const ANY_EXAMPLE = /\bexamples\b(?!\/[\w-]+\/)|VIEWSTAMP_TARBALL|npm\W+pack\b|ls-files/;
const PARENT_FOLDER = /(?<!\.)\.\.[/"'`]/;

const exampleOf = (path: string) => /^examples\/[\w-]+\//.exec(path)?.[0];

const hashOf = (data: string | Uint8Array) => createHash("sha256").update(data).digest("hex");

export type Verdicts = ReturnType<typeof openVerdicts>;

/** `setting` is whatever else can change a verdict, such as the runtimes' versions. */
export function openVerdicts(root: string, paths: readonly string[], commit: string, setting: unknown, report: Report) {
  const read = (path: string) => readFileSync(join(root, path));
  // Packing rewrites package.json and restores it.
  const stampOf = (path: string) =>
    path === "package.json" ? hashOf(read(path)) : statSync(join(root, path), { throwIfNoEntry: false })?.ctimeMs;
  const files = paths
    .filter((path) => existsSync(join(root, path)))
    .sort()
    .map((path) => ({ path, stamp: stampOf(path), hash: hashOf(read(path)) }));
  const programs = files.filter(({ path }) => TEST_CODE.test(path));
  const code = new Map(programs.map(({ path }) => [path, `${read(path)}`.replace(/^\s*(\/\/|\/\*\*|\* ).*/gm, "")]));
  /** The examples that refer to a parent folder, and so perhaps to another example. */
  const outreaching = new Set(
    files.flatMap(({ path }) => {
      const example = exampleOf(path);
      return example && !path.endsWith(".md") && PARENT_FOLDER.test(`${read(path)}`) ? example : [];
    }),
  );
  const isEdited = ({ path, stamp }) => stampOf(path) !== stamp;
  mkdirSync(join(root, ".verdicts"), { recursive: true });

  /** The test code that a file names in a string, so also what it starts as a program. */
  function namedBy(from: string): string[] {
    const text = code.get(from)!;
    const all = [...code.keys()];
    const named = [...text.matchAll(/(?<=["'` }])[\w./-]+\.[cm]?[jt]s\b/g)].flatMap(([name]) => {
      const exact = [name, posix.join(from, "..", name)].filter((path) => code.has(path));
      return exact.length > 0 ? exact : all.filter((path) => path.endsWith(posix.join("/", name)) && name[0] !== ".");
    });
    // A folder, or the start of a computed path, stands for everything under it.
    const starts = [...text.matchAll(/["`](test\/[\w/-]*|\.\.?\/[\w/-]*(?=\$))(?:["`]|\$\{)/g)].map(([, start]) =>
      start.startsWith(".") ? posix.join(from, "..", start) : start,
    );
    return [...named, ...all.filter((path) => starts.some((start) => path.startsWith(start)))];
  }
  const names = new Map([...code.keys()].map((path) => [path, namedBy(path)]));

  function inputsOf({ file }: Job) {
    if (file === undefined || rowOf(file).reads) return files;
    const reached = new Set([file]);
    for (const from of reached) for (const path of names.get(from)!) reached.add(path);
    const text = [...reached].map((path) => code.get(path)).join("\n");
    const mentioned = KINDS.filter(({ mention }) => mention.test(text));
    const examples = new Set(text.match(/examples\/[\w-]+\//g));
    const readsAnyExample = ANY_EXAMPLE.test(text) || [...examples].some((one) => outreaching.has(one));
    return files.filter(({ path }) => {
      if (code.has(path)) return reached.has(path) || RUNNER.test(path);
      const kind = KINDS.find((one) => one.path.test(path));
      if (kind !== undefined) return mentioned.includes(kind);
      const example = exampleOf(path);
      return example === undefined || readsAnyExample || examples.has(example);
    });
  }

  function placeOf(job: Job): string {
    const inputs = inputsOf(job).map(({ path, hash }) => path + hash);
    const key = [job.name, setting, rowOf(job.file ?? "").reads === "commit" && commit, inputs];
    return join(root, ".verdicts", hashOf(JSON.stringify(key)));
  }

  return {
    inputsOf,
    edited: () => files.filter(isEdited).map(({ path }) => path),
    /**
     * Reports the job's stored verdict, if it has one. A pass with more patience proves less: some checks scale the
     * bounds that they assert, and patient nodes run without parts of the failure detector.
     */
    reuse(job: Job, patience: number): boolean {
      const place = placeOf(job);
      const stored = existsSync(place) ? JSON.parse(readFileSync(place, "utf8")) : undefined;
      const holds = stored !== undefined && stored.patience <= patience;
      if (holds) report.reuse(job.name, stored);
      return holds;
    },
    store(job: Job, patience: number, { output }: Outcome, { passed, failed }: Verdict): void {
      const [place, skips] = [placeOf(job), skipsIn(output)];
      if (failed > 0 || skips.some(({ kind }) => kind === "missing") || inputsOf(job).some(isEdited)) return;
      const verdict = { name: job.name, patience, passed, skips, at: new Date(), output };
      writeFileSync(`${place}.${process.pid}`, JSON.stringify(verdict), { flush: true });
      renameSync(`${place}.${process.pid}`, place);
    },
  };
}
