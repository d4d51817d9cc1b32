// What `npm test` runs. `npm run test:full` runs everything: every suite on every runtime, every scenario, and the
// `*.full.ts` programs. To move a suite between the two, edit this table. Each run ends with a list of its slowest jobs.
//
// Paths are prefixes, relative to test/.

export const QUICK = {
  /** Unit suites that only `test:full` runs. Node runs all others, so a new suite is in `npm test` by default. */
  slowSuites: [
    "cli/by-directory.",
    "cli/locks.",
    "cli/machine-option.",
    "cli/recover.",
    "edge/locks.",
    "host/growing.",
    "host/thread.",
    "http/embedded.",
    "locks/api-model.",
    "offline/salvage.",
    "rsm/fuzz.",
    "rsm/slow-learner.",
    "simulation/memory.",
    "simulation/scenarios/operations.",
    "simulation/scenarios/replication.",
    "simulation/simulate-nondeterminism.",
    "simulation/simulate-plans.",
    "simulation/simulate-upgrade.",
    "simulation/simulate.",
    "simulation/trace-lines.",
    "simulation/trace-hash.",
    "simulation/workers.",
  ],

  /** Unit suites that Bun and Deno run too. */
  onEveryRuntime: [
    ...["cli/arguments.", "cli/call.", "cli/kv.", "cli/operations.", "cli/program.", "cli/settings.", "cli/watch."],
    "client/",
    "edge/calls.",
    "entry/environment.",
    "transports/",
    "storage/",
    "locks/",
    "compat/",
  ],

  /** Unit suites that the newest LTS and the newest Node run too, in `.ci/run`. They also check the tarball. */
  onNewerNodes: ["host/", "app/handle."],

  /** The exceptions to `onEveryRuntime`: long runs of code that does no I/O. */
  onNodeOnly: [
    "compat/recorded-log.",
    "locks/client/chaos.",
    "locks/client/cache-",
    "locks/machine/",
    "storage/corruption-fuzz.",
    "storage/log-crash.",
  ],

  /** Scenarios on real processes, by the prefixes of their titles. An empty prefix selects the whole file. */
  scenarios: {
    "scenarios/views.scenario.ts": ["1:", "2:", "3:", "7:"],
    "scenarios/replication.scenario.ts": ["10:", "12:", "15:", "16:"],
    "scenarios/crash-recovery.scenario.ts": ["20:", "21:", "26:"],
    "scenarios/lock-holders.scenario.ts": ["28:"],
    "scenarios/mixed.scenario.ts": [""],
  } as Readonly<Record<string, readonly string[]>>,

  /** Scenarios with locks run once, with the lock cache on. */
  cache: "on",

  /** How many simulator seeds run. */
  seeds: { fixed: 20, fresh: 20 },
} as const;

/** Suites that mostly wait for processes, disks and sockets. They start first, so that the run does not end on idle cores. */
export const MOSTLY_WAITING = [
  "cli/",
  "storage/file.",
  "storage/unreadable.",
  "transports/websocket",
  "host/",
  "http/",
  "edge/",
  "memory/",
  "compat/stored-data.",
  "house/programs.",
];

/** Suites that import TypeScript files by computed paths, so Node cannot run them from a bundle. */
export const UNBUNDLED = ["cli/by-directory.", "house/programs.", "jobs/version-2."];

/** Suites that read the sources. One runtime is enough, also in `test:full`. */
export const ON_ONE_RUNTIME = ["house/", "gate/", "state/"];

/** Suites that use files, sockets or processes. Only these can differ between Node versions, so the newest runs them. */
export const ON_NEWEST_NODE = [
  "app/",
  "auth/",
  "cli/",
  "client/",
  "compat/",
  "edge/",
  "entry/",
  "harness/",
  "host/",
  "http/",
  "replica/",
  "storage/",
  "transports/",
];

/** The `*.full.ts` programs that the newest LTS and the newest Node run too. */
export const FULL_ON_NEWER_NODES = ["package/open."];

/**
 * The `*.full.ts` programs that may run beside each other, because they only compute, install or wait out long limits.
 * The others have tight time limits or measure memory, and run alone.
 */
export const FULL_OVERLAPPING = [
  "adapters/",
  "cli/long-waits.",
  "compat/jobs-version-2.",
  "compat/kv-version-1.",
  "compat/locks-version-1.",
  "compat/released-machines.",
  "compat/second-release-bytes.",
  "host/owners.",
  "host/shared.",
  "host/web-service.",
  "house/recipes.",
  "http/promtool.",
  "jobs/law.",
  "model/",
  "package/",
  "simulation/mutants/names.",
  "state/law.",
];

/** `file` is relative to the root of the checkout. */
export function isIn(prefixes: readonly string[], file: string): boolean {
  return prefixes.some((prefix) => file.startsWith(`test/${prefix}`));
}
