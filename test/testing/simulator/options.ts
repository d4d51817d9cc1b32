/**
 * The arguments of `npm run sim`.
 */

import { parseArgs } from "node:util";
import {
  FAULTS,
  OPT_IN_FAULTS,
  THREE_NODE_FAULTS,
  UPGRADE_FAULTS,
} from "../../../src/testing/simulator/faults/faults.ts";
import { LASTING_FAULTS } from "../../../src/testing/simulator/faults/lasting.ts";
import { type RuntimeName, runtimeNames } from "../../runtimes.ts";
import { type CampaignOverrides, WORKS, type Work } from "./plan.ts";

export const USAGE = `Usage: npm run sim -- [options]

Run simulated clusters under faults and check the invariants. A seed always produces the same run.

Options:
  --seeds N      run N seeds (default 100; 1 with --seed; up to 2000 per mutant with --mutants)
  --seed S       start at seed S (default: derived from the clock; 1 with --mutants)
  --nodes N      use N nodes (default: chosen by the seed); likewise --clients N and --calls N
  --work KIND    calls: only plain calls and faults, without locks, elections, upgrades, operator actions,
                 large values, distant nodes or lasting faults; locks: mostly lock requests; jobs: mostly jobs;
                 quota: a backlog of jobs with steps on a small quota; load: slow handlers, slow disks and crowds
  --versions N   upgrade the nodes through N machine versions (default: chosen by the seed)
  --faults A,B   inject only these faults, apart from lasting ones; "none" injects none, "list" prints the names
  --lasting KIND keep this fault after the others end, if the cluster can spare a node: "stays down", "stays deaf", …
  --workers N    use N worker processes (default 2)
  --runtime R    run the workers on node, bun or deno (default: the fastest installed)
  --trace        print every event of each run; runs in this process, without workers
  --hash         print the hash of each run; runs in this process, without workers
  --keep-going   continue after a failure
  --mutants      plant known bugs one at a time and check that each is caught; --mutants=TEXT selects them by name
  --record       with --mutants: store each catching seed, which later runs try before they search
  --json         print the totals as one line of JSON and failures to stderr; not with --trace or --hash
  --help         show this help`;

export interface SimOptions {
  readonly firstSeed: number;
  readonly seeds: number;
  readonly workers: number;
  readonly runtime: RuntimeName | undefined;
  readonly overrides: CampaignOverrides;
  readonly trace: boolean;
  readonly hash: boolean;
  readonly keepGoing: boolean;
  readonly mutants: string | undefined;
  readonly record: boolean;
  readonly json: boolean;
  readonly help: boolean;
  readonly listFaults: boolean;
}

const MAX_SEEDS = 1e9;

/** The options that can be combined with `--mutants`. */
const WITH_MUTANTS: ReadonlySet<string> = new Set([
  "mutants",
  "record",
  "seeds",
  "seed",
  "workers",
  "runtime",
  "json",
  "help",
]);

/** @throws {TypeError} with what is wrong, as a message for the user */
export function parseOptions(args: readonly string[]): SimOptions {
  const { values } = parseArgs({
    args: args.filter((one) => one !== "--").map((one) => (one === "--mutants" ? "--mutants=" : one)),
    options: {
      seeds: { type: "string" },
      seed: { type: "string" },
      nodes: { type: "string" },
      clients: { type: "string" },
      calls: { type: "string" },
      versions: { type: "string" },
      work: { type: "string" },
      faults: { type: "string" },
      lasting: { type: "string" },
      workers: { type: "string" },
      runtime: { type: "string" },
      mutants: { type: "string" },
      trace: { type: "boolean", default: false },
      hash: { type: "boolean", default: false },
      "keep-going": { type: "boolean", default: false },
      record: { type: "boolean", default: false },
      json: { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  });
  const alone = values.trace || values.hash;
  const listFaults = values.faults === "list";
  if (alone && values.runtime !== undefined)
    throw new TypeError(
      "--trace and --hash run in this process and ignore --runtime; start test/testing/simulator/sim.ts with that runtime instead",
    );
  if (alone && values.json) throw new TypeError("--json cannot be combined with --trace or --hash");
  if (values.record && values.mutants === undefined) throw new TypeError("--record needs --mutants");
  const unheeded = Object.entries(values).find(([name, value]) => !WITH_MUTANTS.has(name) && value);
  if (values.mutants !== undefined && unheeded !== undefined)
    throw new TypeError(`--mutants takes no --${unheeded[0]}: each mutant has its own settings`);
  if (values.work === "calls" && values.versions !== undefined)
    throw new TypeError("--work calls takes no --versions: nothing is upgraded");
  if (values.work === "calls" && values.lasting !== undefined)
    throw new TypeError("--work calls takes no --lasting: no fault lasts");
  const nodes = count("nodes", values.nodes, 1, 7);
  const kinds = listFaults ? undefined : faults(values.faults);
  const tooMuch = kinds?.find((kind) => THREE_NODE_FAULTS.includes(kind));
  if (nodes !== undefined && nodes < 3 && tooMuch !== undefined)
    throw new TypeError(`the fault ${JSON.stringify(tooMuch)} needs at least three nodes`);
  const ofPrograms = kinds?.find((kind) => kind in UPGRADE_FAULTS);
  if (values.work === "calls" && ofPrograms !== undefined)
    throw new TypeError(`--work calls has no fault ${JSON.stringify(ofPrograms)}: nothing is upgraded`);
  return {
    firstSeed:
      count("seed", values.seed, 0, Number.MAX_SAFE_INTEGER - MAX_SEEDS) ??
      (values.mutants === undefined ? Date.now() * 1000 : 1),
    seeds:
      count("seeds", values.seeds, 1, MAX_SEEDS) ??
      (values.mutants !== undefined ? 2000 : values.seed === undefined ? 100 : 1),
    workers: alone ? 1 : (count("workers", values.workers, 1, 64) ?? 2),
    runtime: runtime(values.runtime),
    overrides: {
      ...ifGiven("nodes", nodes),
      ...ifGiven("clients", count("clients", values.clients, 1, 100)),
      ...ifGiven("calls", count("calls", values.calls, 1, 1e6)),
      ...ifGiven("versions", count("versions", values.versions, 1, 9)),
      ...ifGiven("work", work(values.work)),
      ...ifGiven("faults", kinds),
      ...ifGiven("lasting", lasting(values.lasting)),
    },
    trace: values.trace,
    hash: values.hash,
    keepGoing: values["keep-going"],
    mutants: values.mutants,
    record: values.record,
    json: values.json,
    help: values.help,
    listFaults,
  };
}

/** The command-line arguments that give these overrides. */
export function overrideArguments(overrides: CampaignOverrides): string[] {
  const given = Object.entries({ ...overrides, faults: overrides.faults && (overrides.faults.join(",") || "none") });
  return given.filter(([, value]) => value !== undefined).map(([name, value]) => `--${name}=${value}`);
}

function ifGiven<K extends string, V>(name: K, value: V | undefined): { readonly [P in K]?: V } {
  return value === undefined ? {} : ({ [name]: value } as { readonly [P in K]: V });
}

function count(name: string, text: string | undefined, min: number, max: number): number | undefined {
  if (text === undefined) return undefined;
  const value = Number(text);
  if (text.trim() !== "" && Number.isSafeInteger(value) && value >= min && value <= max) return value;
  throw new TypeError(`--${name} must be a whole number from ${min} to ${max}, not ${JSON.stringify(text)}`);
}

function runtime(text: string | undefined): RuntimeName | undefined {
  const name = runtimeNames.find((one) => one === text);
  if (text === undefined || name !== undefined) return name;
  throw new TypeError(`--runtime must be one of ${runtimeNames.join(", ")}, not ${JSON.stringify(text)}`);
}

function work(text: string | undefined): Work | undefined {
  const found = WORKS.find((one) => one === text);
  if (text === undefined || found !== undefined) return found;
  throw new TypeError(`--work must be one of ${WORKS.join(", ")}, not ${JSON.stringify(text)}`);
}

function lasting(text: string | undefined): string | undefined {
  if (text === undefined || Object.hasOwn(LASTING_FAULTS, text)) return text;
  throw new TypeError(
    `--lasting must be one of ${Object.keys(LASTING_FAULTS).join(", ")}, not ${JSON.stringify(text)}`,
  );
}

function faults(text: string | undefined): readonly string[] | undefined {
  if (text === undefined) return undefined;
  if (text === "none") return [];
  const kinds = text.split(",");
  const unknown = kinds.find((kind) => !Object.hasOwn({ ...FAULTS, ...OPT_IN_FAULTS }, kind));
  if (unknown !== undefined) throw new TypeError(`--faults: unknown fault "${unknown}"; see --faults list`);
  return kinds;
}
