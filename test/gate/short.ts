// What plain `npm test` runs, and which suites share a process. Slowness alone must never fail a suite that is listed
// here. The entries are prefixes of paths under test/.

const under = (folder: string, names: string) => names.split(/\s+/).map((name) => `${folder}/${name}.`);

/** Suites on virtual time. Those of one list share a process, which loads and compiles their common code only once. */
export const BATCHES: Readonly<Record<string, readonly string[]>> = {
  consensus: ["config/", "paxos/", "protocol/", "replica/", "rsm/", "util/"],
  "locks and clients": [
    "client/",
    "locks/client/",
    "locks/machine/",
    "locks/lock-tester.",
    ...under("locks/recipes", "election redlock"),
  ],
  "machines and storage": [
    "commit/executor.",
    "compat/released-calls.",
    "gateway/",
    "jobs/machine",
    "machine/",
    "storage/log-",
    ...under("jobs", "combinations held-back-parents packed schedules store"),
    ...under("kv", "history machine shortcuts version-2"),
    ...under("offline", "backup new-cluster remnants verification"),
    ...under("storage", "corruption-fuzz disk-failures exhaustion lazy-entry memory padding previous watermark"),
  ],
  simulation: ["simulation/"],
};

/** Exceptions from the batches, which depend on real time or replace globals. */
export const REAL_TIME: readonly string[] = [
  ...under("client", "cluster-list connect live outages relay"),
  ...under("machine", "calendar checks combine schemas"),
  "simulation/mutants/",
];

/** These need a process of their own. */
export const APART: readonly string[] = [
  // It expects a warning that a process gives only once.
  "locks/client/errors.",
  // It turns stack traces off.
  "jobs/law.",
];

/** The costliest suites on virtual time. Only `--all` runs them, so that plain `npm test` ends within a minute. */
export const COSTLY: readonly string[] = [
  "gateway/leases-and-answers.",
  "offline/verification.",
  ...under("jobs", "law machine-bounds packed"),
  ...under("locks/client", "cache cache-faults cache-keeps-order chaos pauses"),
  ...under("locks/machine", "model queue"),
  ...under("machine", "handler-rules plain-law table-law"),
  ...under("rsm", "calendar deadlines limits pause primary/transfer slow-nodes upgrade/hold views-only"),
  ...under("simulation", "clock simulate-snapshot simulate-workloads"),
  ...under(
    "simulation/scenarios",
    "corrupt-snapshot downtime idle-saves lease-pauses replication short-replay slow-handlers",
  ),
  ...under("storage", "corruption-fuzz log-corruption log-crash previous"),
];

/** Real files, sockets and processes, on each runtime. */
export const REAL_USES: readonly string[] = ["entry/first-use.", "scenarios/mixed.", "transports/websocket."];

export const isIn = (prefixes: readonly string[], file: string) =>
  prefixes.some((one) => file.startsWith(`test/${one}`));

export function batchOf(file: string): string | undefined {
  return isIn([...REAL_TIME, ...APART], file)
    ? undefined
    : Object.keys(BATCHES).find((name) => isIn(BATCHES[name]!, file));
}

export const isShort = (file: string) =>
  !isIn(COSTLY, file) && (batchOf(file) !== undefined || isIn([...APART, ...REAL_USES], file));
