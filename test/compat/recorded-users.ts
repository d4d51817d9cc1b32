// Runs of users' machines, which record-log.ts executes with a release's code, and a test with today's.

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { decodeReply, encodeCall } from "../../src/kernel/protocol/calls.ts";
import { Random } from "../../src/testing/simulator/world/random.ts";
import { bundleFolder, FOR_NODE } from "../harness/program.ts";
import { tableDigests } from "../harness/table-digests.ts";
import type { Loose } from "../services/jobs/support.ts";
import { drained, SYSTEM } from "../state/replica.ts";
import { inLayoutOf } from "./layout.ts";
import { book, described, type operate, trade } from "./recorded-handlers.ts";
import { digestOf } from "./recorded-log.ts";

const SESSION = "1.1";
const FIRST_DATE = Date.parse("2030-01-01T00:00:00Z");
const ENTRIES = 60;
const STEPS_AFTER_THE_SWITCH = 10;

export interface UserEntry {
  readonly kind: "begin" | "upgrade" | "command" | "query" | "tick" | "close" | "restart";
  readonly seqno: number;
  readonly machine: string;
  readonly seed: number;
  readonly failure?: string;
  readonly versions?: { name: string; version: number }[];
  /** For a restart: the snapshot that the release wrote. */
  readonly chunks?: Uint8Array[];
}

const FAILURES: Record<string, (state: Loose, build: Loose) => unknown> = {
  refusal: (_state, { MachineError }) => {
    throw new MachineError("NO");
  },
  bug: (state) => state.missing.field,
  function: (state) => void (state.unfit = [{ run() {} }]),
  instance: (state) => void (state.unfit = /a/),
  badResult: () => () => {},
};

/** Each machine's state, the work of its handlers, and all that they can observe. */
const kindsOf = ({ Table, VersionedMap }: Loose, workOnGraphs: typeof operate) => ({
  graph: {
    init: () => ({ a: [3, { a: 1 }, 2], b: new Map([["a", { b: [] }]]), c: new Set([1, 2]) }),
    work: workOnGraphs,
    dump: described,
  },
  shop: {
    init: () => {
      const owner = { cents: 1, tags: new Set(), since: new Date(0), photo: new Uint8Array(4), orders: [] };
      return { owner, users: new Map([["u0", owner]]), queue: [owner], byName: {} };
    },
    work: trade,
    dump: described,
  },
  bank: {
    init: () => ({ accounts: new Table(), history: new Table(), blobs: new Table(), count: 0, settings: { list: [] } }),
    work: book,
    dump: ({ accounts, history, count, settings }) => [[...accounts], [...history], count, settings],
  },
  prices: {
    init: () => new VersionedMap(),
    work: (state, seed) => void state.set(`sku ${seed % 7}`, seed),
    dump: (state) => drained(state.snapshot()),
    snapshot: (state) => state.snapshot(),
    restore: (state = new VersionedMap()) => ({ chunk: (slice) => void state.set(...slice), finish: () => state }),
  },
});

/** One replica of one machine. `build` has the exports of mod.ts, and `replicated` and `withSystem`. */
export class UserReplica {
  readonly #machine: Loose;
  /** Hooks have no input, so the handlers read their seed from the entry. */
  #entry!: UserEntry;

  constructor(build: Loose, name: string, workOnGraphs: typeof operate) {
    const { command, defineMachine, query, replicated, withSystem } = build;
    const { work, dump, ...parts } = kindsOf(build, workOnGraphs)[name];
    const step = (state, ctx?) => {
      const { seed, failure } = this.#entry;
      const result = work(state, seed);
      ctx?.notify(SESSION, result);
      return failure === undefined ? result : FAILURES[failure](state, build);
    };
    const definition = {
      name,
      ...parts,
      commands: { step: command(v.undefined(), (state, _input, ctx) => step(state, ctx)) },
      queries: { read: query(v.undefined(), (state) => step(state)), dump: query(v.undefined(), (s) => dump(s)) },
      deadline: () => 0,
      tick: (state, ctx) => void step(state, ctx),
      sessionEnded: (state, _session, ctx) => void step(state, ctx),
    };
    const migrate = (state) => {
      work(state, 1);
      return state;
    };
    const previous = defineMachine({ ...definition, version: 1 });
    const machine = defineMachine({ ...definition, version: 2, previous, migrate });
    this.#machine = replicated(withSystem(machine), { trace() {} });
  }

  /** Returns a digest of each thing on which replicas must agree. */
  execute(entry: UserEntry): Record<string, string> {
    this.#entry = entry;
    const writes: number[] = [];
    const result = this.#run(entry, (digest) => writes.push(digest));
    const outcome = {
      result,
      state: decodeReply(this.#query(entry, "dump")),
      writes,
      // 0.16.0 has a method for this.
      tableDigests: this.#machine.tableDigests?.() ?? tableDigests(this.#machine),
      stateDigest: this.#machine.stateDigest(),
      snapshot: this.snapshot(),
    };
    return Object.fromEntries(Object.entries(outcome).map(([name, value]) => [name, digestOf(value)]));
  }

  snapshot(): Uint8Array[] {
    return drained(this.#machine.snapshot());
  }

  #query({ machine, seqno }: UserEntry, name: string): Uint8Array {
    const call = encodeCall(machine, name, undefined, this.#machine.versions[0].version);
    return this.#machine.query(call, 1000 * seqno, undefined, undefined, undefined, FIRST_DATE);
  }

  #run(entry: UserEntry, onWrite: (digest: number) => void): unknown {
    const { kind, seqno, versions, chunks } = entry;
    const machine = this.#machine;
    const context = { now: 1000 * seqno, calendarOffset: FIRST_DATE, viewstamp: { vid: 1, seqno }, onWrite };
    switch (kind) {
      case "begin":
        return machine.begin(versions);
      case "upgrade":
        return machine.upgrade(versions, context);
      case "command": {
        const call = encodeCall(entry.machine, "step", undefined, machine.versions[0].version);
        const { reply, notices } = machine.apply(call, SESSION, context);
        return [reply, notices];
      }
      case "query":
        return decodeReply(this.#query(entry, "read")).type;
      case "tick":
        return machine.tick(context, { kind: "due" });
      case "close":
        return machine.endSession(SESSION, false, context);
      case "restart": {
        const restoration = machine.restore();
        for (const chunk of chunks!) restoration.chunk(chunk);
        return restoration.finish();
      }
    }
  }
}

/** What the recordings of users' machines need, from the source of a release. */
export async function apiOf(folder: string): Promise<Loose> {
  const files = [
    "mod.ts",
    "src/kernel/machine/replicated.ts",
    "src/kernel/rsm/state/state.ts",
    "src/services/assembly/machines.ts",
    "src/kernel/protocol/machine-versions.ts",
  ];
  const stdin = {
    contents: files.map((file) => `export * from "./${inLayoutOf(folder, file)}";`).join("\n"),
    resolveDir: folder,
  };
  const outfile = join(bundleFolder(), "api.mjs");
  await (await import("esbuild")).build({ ...FOR_NODE, stdin, outfile });
  return import(pathToFileURL(outfile).href);
}

/**
 * Today's code gives the digests of a release's run. If that run is below the newest level, a replica that has executed
 * everything then agrees, through the switch, with one that began from the release's snapshot.
 */
export function replayUsers(build: Loose, entries: Loose[], workOnGraphs: typeof operate, what: string): void {
  const { machine, seed } = entries[0];
  const [steady, restored] = [0, 1].map(() => new UserReplica(build, machine, workOnGraphs));
  for (const entry of entries) {
    const { seqno, kind, failure = "no failure", digests } = entry;
    assert.equal(steady.execute(entry), digests, `${what} of ${machine}, entry ${seqno}: ${kind}, ${failure}`);
  }
  const [own, system] = entries.findLast(({ versions }) => versions).versions;
  if (system.version === build.NEWEST_FEATURE_LEVEL) return;
  let seqno = entries.length;
  const next = (kind, more = {}) => ({ kind, machine, seqno: ++seqno, seed: seed + seqno, ...more });
  // The last entry's digest shows that these are the release's bytes.
  restored.execute(next("restart", { chunks: steady.snapshot() }));
  const upgrade = next("upgrade", { versions: [own, { name: SYSTEM, version: build.NEWEST_FEATURE_LEVEL }] });
  for (const entry of [upgrade, ...Array.from({ length: STEPS_AFTER_THE_SWITCH }, () => next("command"))])
    assert.equal(restored.execute(entry), steady.execute(entry), `${what} of ${machine}, after the switch`);
}

/** A run at a feature level. A quarter of the runs begin a level lower, and each migrates its machine once. */
export function recordUsers(build: Loose, level: number, seed: number, workOnGraphs: typeof operate) {
  const random = new Random(seed);
  const machine = ["graph", "graph", "graph", "shop", "shop", "bank", "bank", "prices"][seed % 8];
  const replica = new UserReplica(build, machine, workOnGraphs);
  const entries: (UserEntry & { digests: object })[] = [];
  const add = (kind: UserEntry["kind"], more = {}) => {
    const entry = { kind, machine, seqno: entries.length + 1, seed: 1000 * seed + entries.length, ...more };
    entries.push({ ...entry, digests: replica.execute(entry) });
  };
  const at = (version: number, system: number) => ({
    versions: [
      { name: machine, version },
      { name: SYSTEM, version: system },
    ],
  });
  add("begin", at(1, random.chance(0.25) ? level - 1 : level));
  if (entries[0].versions![1].version < level) {
    // Level 5 gives handlers the host's clock, and cannot save every graph.
    if (machine === "prices") add("command");
    add("upgrade", at(1, level));
  }
  const migratesAt = random.integer(10, ENTRIES);
  while (entries.length <= ENTRIES) {
    const kind = random.pick([
      "command",
      "command",
      "command",
      "command",
      "tick",
      "close",
      "query",
      "restart",
    ] as const);
    if (entries.length === migratesAt) add("upgrade", at(2, level));
    else if (kind === "restart") add(kind, { chunks: replica.snapshot() });
    // The other machines' work reads random numbers, which are the host's in a query.
    else if (kind !== "query" || machine === "graph")
      add(kind, random.chance(0.2) ? { failure: random.pick(Object.keys(FAILURES)) } : {});
  }
  return entries;
}
