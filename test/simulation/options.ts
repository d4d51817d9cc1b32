/**
 * The arguments of `npm run sim`.
 */
import { parseArgs } from "node:util";
import { DEMANDED_FAULTS, FAULTS, FAULTS_OF_THREE, PROGRAM_FAULTS } from "../../src/simulator/faults/faults.ts";
import { LASTING_FAULTS } from "../../src/simulator/faults/lasting.ts";
import { type PlanWishes, WORKS, type Work } from "../../src/simulator/plan.ts";
import { type RuntimeName, runtimeNames } from "../runtimes.ts";

export const USAGE = `npm run sim -- [options]
  --seeds N      how many seeds (default 100; 1 with --seed; at most 2000 for each of --mutants)
  --seed S       the first seed (default: from the clock)
  --nodes N      instead of a drawn number; also --clients N and --calls N
  --work WHAT    calls: these and faults only, no locks, elections, upgrades, operators, large values, far nodes,
                 nor faults that last; locks: these above all
  --versions N   machine versions that nodes are upgraded to, instead of a drawn number
  --faults A,B   only these kinds, beside those that last; "none" for none at all, "list" to see them
  --lasting KIND this one lasts into the healing, where a node can be missed: "stays down", "stays deaf" …
  --workers N    so many processes (default 2; 1 with --trace)
  --runtime R    what they run on: node, bun, deno, or current for the newest Node (default: the fastest that is here);
                 with --trace and --hash it is the one that this program runs on
  --trace        tell the story of each run
  --hash         print each run's hash
  --keep-going   do not end at the first failure
  --mutants      plant known bugs, one after another: each must be caught; --mutants=TEXT for those whose name has it
  --json         totals as one line of JSON, and each failure on stderr at once; not with --trace or --hash`;

export interface SimOptions {
  readonly firstSeed: number;
  readonly seeds: number;
  readonly workers: number;
  readonly runtime: RuntimeName | undefined;
  readonly wishes: PlanWishes;
  readonly trace: boolean;
  readonly hash: boolean;
  readonly keepGoing: boolean;
  readonly mutants: string | undefined;
  readonly json: boolean;
  readonly help: boolean;
  readonly listFaults: boolean;
}

const MOST_SEEDS = 1e9;

/** What may be said beside `--mutants`. */
const WITH_MUTANTS: ReadonlySet<string> = new Set(["mutants", "seeds", "seed", "workers", "runtime", "json", "help"]);

/** @throws {TypeError} with what is wrong, in words for whoever typed it */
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
      json: { type: "boolean", default: false },
      help: { type: "boolean", default: false },
    },
  });
  const alone = values.trace || values.hash;
  const listFaults = values.faults === "list";
  if (alone && values.runtime !== undefined)
    throw new TypeError(
      "--trace and --hash are of this very process: start test/simulation/sim.ts on the runtime itself",
    );
  if (alone && values.json) throw new TypeError("--json is one line, and --trace and --hash print many");
  const unheeded = Object.entries(values).find(([name, value]) => !WITH_MUTANTS.has(name) && value);
  if (values.mutants !== undefined && unheeded !== undefined)
    throw new TypeError(`--mutants takes no --${unheeded[0]}: each mutant says what it needs`);
  if (values.work === "calls" && values.versions !== undefined)
    throw new TypeError("--work calls takes no --versions: nothing is upgraded");
  if (values.work === "calls" && values.lasting !== undefined)
    throw new TypeError("--work calls takes no --lasting: no fault lasts");
  const nodes = count("nodes", values.nodes, 1, 7);
  const kinds = listFaults ? undefined : faults(values.faults);
  const tooMuch = kinds?.find((kind) => FAULTS_OF_THREE.includes(kind));
  if (nodes !== undefined && nodes < 3 && tooMuch !== undefined)
    throw new TypeError(`the fault ${JSON.stringify(tooMuch)} takes at least three nodes`);
  const ofPrograms = kinds?.find((kind) => kind in PROGRAM_FAULTS);
  if (values.work === "calls" && ofPrograms !== undefined)
    throw new TypeError(`--work calls has no fault ${JSON.stringify(ofPrograms)}: nothing is upgraded`);
  return {
    firstSeed: count("seed", values.seed, 0, Number.MAX_SAFE_INTEGER - MOST_SEEDS) ?? Date.now() * 1000,
    seeds:
      count("seeds", values.seeds, 1, MOST_SEEDS) ??
      (values.mutants !== undefined ? 2000 : values.seed === undefined ? 100 : 1),
    workers: alone ? 1 : (count("workers", values.workers, 1, 64) ?? 2),
    runtime: runtime(values.runtime),
    wishes: {
      ...wish("nodes", nodes),
      ...wish("clients", count("clients", values.clients, 1, 100)),
      ...wish("calls", count("calls", values.calls, 1, 1e6)),
      ...wish("versions", count("versions", values.versions, 1, 9)),
      ...wish("work", work(values.work)),
      ...wish("faults", kinds),
      ...wish("lasting", lasting(values.lasting)),
    },
    trace: values.trace,
    hash: values.hash,
    keepGoing: values["keep-going"],
    mutants: values.mutants,
    json: values.json,
    help: values.help,
    listFaults,
  };
}

/** What has to be typed to draw the same plans. */
export function wishArguments(wishes: PlanWishes): string[] {
  const given = Object.entries({ ...wishes, faults: wishes.faults && (wishes.faults.join(",") || "none") });
  return given.filter(([, value]) => value !== undefined).map(([name, value]) => `--${name}=${value}`);
}

function wish<K extends string, V>(name: K, value: V | undefined): { readonly [P in K]?: V } {
  return value === undefined ? {} : ({ [name]: value } as { readonly [P in K]: V });
}

function count(name: string, text: string | undefined, least: number, most: number): number | undefined {
  if (text === undefined) return undefined;
  const value = Number(text);
  if (text.trim() !== "" && Number.isSafeInteger(value) && value >= least && value <= most) return value;
  throw new TypeError(`--${name} must be a whole number from ${least} to ${most}, not ${JSON.stringify(text)}`);
}

function runtime(text: string | undefined): RuntimeName | undefined {
  const name = runtimeNames.find((one) => one === text);
  if (text === undefined || name !== undefined) return name;
  throw new TypeError(`--runtime must be one of ${runtimeNames.join(", ")}, not ${JSON.stringify(text)}`);
}

function work(text: string | undefined): Work | undefined {
  const found = WORKS.find((one) => one === text);
  if (text === undefined || found !== undefined) return found;
  throw new TypeError(`--work must be one of ${WORKS.join(" and ")}, not ${JSON.stringify(text)}`);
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
  const unknown = kinds.find((kind) => !Object.hasOwn({ ...FAULTS, ...DEMANDED_FAULTS }, kind));
  if (unknown !== undefined) throw new TypeError(`--faults: there is no fault "${unknown}"; see --faults list`);
  return kinds;
}
