// A run: the log that one seed generates. Each seed stresses other actions and leaves some out, which reaches states
// that an even mix would not.
import { chainOf } from "../../src/machine/chain.ts";
import type { Loose } from "../jobs/support.ts";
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

/** Returns a function that takes random actions until it has made that many entries. */
function actorOf(g: Generator): (entries: number) => void {
  const [kv, locks, jobs] = [kvCalls(g), lockCalls(g), jobCalls(g)];
  const groups = [kv, locks, jobs, systemCalls(g, { kv, locks, jobs }), { actions: primaryActions(g) }];
  const shares = g.pick([0, 0, 1, 0, 1], [0, 0, 1, 0.2, 1], [0, 2, 0, 0.5, 0.5], [2, 0.5, 0.3, 2, 1]);
  const weighted = (actions: Actions, share: number) =>
    Object.values(actions).map(([weight, act]) => [share * weight * g.pick(weight > 5 ? 1 : 0, 1, 1, 3), act] as const);
  const actions = groups.flatMap(({ actions }, index) => weighted(actions, shares[index]));
  return (entries) => {
    for (const end = g.seqno + entries; g.seqno < end; ) {
      g.session = g.pick(...g.sessions);
      g.random.weighted(actions)();
    }
  };
}

/** Half of the runs begin with older versions, and all end with the newest. */
export function generate(build: Loose, seed: number, execute: Execute): Generator {
  const g = new Generator(build, seed, execute);
  const act = actorOf(g);
  const newest = versionsOf(build);
  setVersions(g, "begin", g.chance(0.5) ? newest : versionsOf(build, (versions) => g.pick(...versions)));
  // The cluster has not agreed on the date yet.
  if (g.chance(0.1)) act(5);
  g.calendarOffset = FIRST_DATE;
  act(g.pick(150, 300, 600));
  const later = (versions, name) => g.pick(newest[name], ...versions.filter((one) => one > g.versions[name]));
  while (differenceOf(g.versions, newest)) {
    setVersions(g, "upgrade", versionsOf(build, later));
    act(100);
  }
  g.entry("snapshot");
  return g;
}
