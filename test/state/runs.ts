// A run: the log that one seed generates.
import { chainOf } from "../../src/kernel/machine/definitions/chain.ts";
import type { Loose } from "../services/jobs/support.ts";
import { jobCalls } from "./calls/jobs.ts";
import { kvCalls } from "./calls/kv.ts";
import { lockCalls } from "./calls/locks.ts";
import { primaryActions, setVersions } from "./calls/primary.ts";
import { systemCalls } from "./calls/system.ts";
import { type Actions, type Execute, Generator } from "./generator.ts";
import { differenceOf, machinesOf } from "./replica.ts";

const FIRST_DATE = Date.parse("2030-01-01T00:00:00Z");

/** Chooses each machine's version from its chain of `previous`; by default the newest. */
export function versionsOf(build: Loose, choose = (versions: number[], _name: string) => versions.at(-1)!) {
  const versionOf = (machine) =>
    choose(
      chainOf(machine).map(({ version }) => version),
      machine.name,
    );
  return Object.fromEntries(machinesOf(build).map((machine) => [machine.name, versionOf(machine)]));
}

/** Every seed that is a multiple of this makes a tour. */
export const TOUR_EVERY = 12;

/** Every run ends with the newest versions. */
export function generate(build: Loose, seed: number, execute: Execute): Generator {
  const g = new Generator(build, seed, execute);
  const [kv, locks, jobs] = [kvCalls(g), lockCalls(g), jobCalls(g)];
  const groups = [kv, locks, jobs, systemCalls(g, { kv, locks, jobs }), { actions: primaryActions(g) }];
  (seed % TOUR_EVERY === 0 ? tour : stress)(
    g,
    build,
    groups.map(({ actions }) => Object.values(actions)),
  );
  g.entry("snapshot");
  return g;
}

/** Takes every action in every version, with many optional fields. */
function tour(g: Generator, build: Loose, groups: Actions[string][][]): void {
  const rounds = (countOf: (weight: number) => number) => {
    const acts = groups.flat().flatMap(([weight, act]) => Array(countOf(weight)).fill(act));
    for (const act of g.random.shuffle(acts)) take(g, act);
  };
  const next = (versions, name) => versions.find((one) => one > g.versions[name]) ?? g.versions[name];
  g.rareChance = 0.3;
  g.calendarOffset = FIRST_DATE;
  setVersions(
    g,
    "begin",
    versionsOf(build, ([oldest]) => oldest),
  );
  while (differenceOf(g.versions, versionsOf(build))) {
    rounds((weight) => Math.ceil(weight / 2));
    setVersions(g, "upgrade", versionsOf(build, next));
  }
  rounds((weight) => Math.ceil(2 * weight));
}

/** Stresses some actions and leaves others out, which reaches states that an even mix would not. */
function stress(g: Generator, build: Loose, groups: Actions[string][][]): void {
  // The shares of kv, locks, jobs, the system machine and the primary.
  const shares = g.pick([0, 0, 1, 0, 1], [0, 0, 1, 0.4, 1], [0, 2, 0, 0.5, 0.5], [2, 0.5, 0.3, 2, 1]);
  const actions = groups.flatMap((group, index) =>
    group.map(([weight, act]) => [shares[index] * weight * g.pick(weight > 5 ? 1 : 0, 1, 1, 3), act] as const),
  );
  const act = (entries: number) => {
    for (const end = g.seqno + entries; g.seqno < end;) take(g, g.random.weighted(actions));
  };
  const newest = versionsOf(build);
  const later = (versions, name) => g.pick(newest[name], ...versions.filter((one) => one > g.versions[name]));
  setVersions(
    g,
    "begin",
    g.chance(0.6) ? newest : versionsOf(build, (versions) => g.pick(...versions, ...versions.slice(-2, -1))),
  );
  // The cluster has not agreed on the date yet.
  if (g.chance(0.1)) act(5);
  g.calendarOffset = FIRST_DATE;
  act(g.pick(100, 250, 600));
  while (differenceOf(g.versions, newest)) {
    setVersions(g, "upgrade", versionsOf(build, later));
    act(100);
  }
}

function take(g: Generator, act: () => unknown): void {
  g.session = g.pick(...g.sessions);
  act();
}
