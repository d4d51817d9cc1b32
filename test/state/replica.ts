// The built-in machines of one build, executing log entries as a node would.
import { inspect } from "node:util";
import * as v from "valibot";
import { decodeValue } from "../../src/kernel/protocol/codec/values.ts";
import type { Loose } from "../services/jobs/support.ts";

export const JOBS = "viewstampJobs";
export const SYSTEM = "~system";

/** The first version of the jobs whose queries must still answer as they were released. */
const FIRST_PINNED_QUERIES = 6;

export interface Entry {
  /** A query, a snapshot and a restart are in no real log, but here they too have a place in the order. */
  kind: "begin" | "upgrade" | "command" | "query" | "expire" | "close" | "tick" | "snapshot" | "restart";
  seqno: number;
  now: number;
  calendarOffset: number | undefined;
  session: string;
  body?: Uint8Array;
  versions?: { name: string; version: number }[];
  /** The fields of a tick about memory or uptime. The recorded logs of test/compat store them under this name. */
  room?: object;
}

/** The generator also sends bodies that are no call. */
function partsOf(body: Uint8Array): Loose[] {
  try {
    return [...(decodeValue(body) as Loose[])];
  } catch {
    return [];
  }
}

function tickOf(fields: object | undefined) {
  const kind = tickKindOf(fields);
  const isOpaque = ["drop", "shortage", "running"].includes(kind);
  return isOpaque ? { kind: "quota", body: fields } : { kind, ...fields };
}

function tickKindOf(fields: object = {}) {
  if ("keepBytes" in fields) return "drop";
  if ("shortage" in fields) return "shortage";
  if ("maxRunningBytes" in fields) return "running";
  if ("pausedMs" in fields) return "pause";
  return "downtimeMs" in fields ? "uptime" : "due";
}

/** A user's machine, which reaches the jobs machine through `ctx.addJob`. */
function outboxOf({ command, defineMachine }) {
  const addJobs = (state, jobs, ctx) => {
    try {
      for (const { queue, data, ...options } of jobs) ctx.addJob(queue, data, options);
    } catch (error) {
      if (error.code === undefined) throw error;
      state.refused++;
    }
  };
  return defineMachine({
    name: "outbox",
    version: 1,
    queues: ["q", "r", "q\u20ac"],
    init: () => ({ refused: 0, due: [] }),
    commands: {
      now: command(v.any(), addJobs),
      evenAtQuota: command(v.any(), addJobs, { grows: false }),
      inTick: command(v.any(), (state, jobs) => void (state.due = jobs)),
    },
    deadline: (state) => (state.due.length > 0 ? 0 : undefined),
    tick: (state, ctx) => addJobs(state, state.due.splice(0), ctx),
  });
}

const definitions = new WeakMap<object, Loose[]>();

export function machinesOf(build: Loose): Loose[] {
  if (!definitions.has(build)) definitions.set(build, build.withSystem([...build.builtInMachines, outboxOf(build)]));
  return definitions.get(build)!;
}

export const drained = <Item>(items: Iterator<Item>): Item[] => [...{ [Symbol.iterator]: () => items }];

export class Replica {
  readonly build: Loose;
  readonly machine: Loose;
  /** What the machines have thrown since the last entry began. */
  readonly thrown: Error[] = [];
  router: Loose;

  constructor(build: Loose) {
    const machines = machinesOf(build);
    const system = machines.at(-1);
    const intercept = (router, own) => system.intercept((this.router = router), own);
    this.build = build;
    this.machine = build.replicated([...machines.slice(0, -1), Object.freeze({ ...system, intercept })], {
      trace: ({ error }) => this.thrown.push(error),
    });
  }

  /** Returns what every replica must agree on, in this release and in all later ones. */
  execute(entry: Entry) {
    this.thrown.length = 0;
    const { reply, notices, result, thrown } = this.#run(entry);
    if (thrown) this.thrown.push(new Error(thrown.message));
    const { account, state } = this.router.find(JOBS) ?? {};
    // Up to 0.16.0, the kernel has summed the figures of the jobs.
    const counted = account && (account.figures?.(state) ?? this.machine.memory.counted());
    return {
      reply: reply?.slice(),
      notices,
      result,
      deadline: this.machine.nextDeadline(entry.calendarOffset),
      account: account && [
        account.bytes(state),
        counted.backlogBytes,
        (account.onTick ?? account.drop) && counted.droppableBytes,
      ],
    };
  }

  /** Queries are in no real log, so an old version of the jobs may answer as the newest does. */
  isObsoleteQuery({ kind, body }: Entry): boolean {
    if (kind !== "query") return false;
    const [machine, , input] = partsOf(body!);
    if (machine === SYSTEM && input?.body instanceof Uint8Array)
      return this.isObsoleteQuery({ kind, body: input.body } as Entry);
    return machine === JOBS && this.router.find(JOBS).version < FIRST_PINNED_QUERIES;
  }

  snapshot(): Uint8Array[] {
    return drained(this.machine.snapshot());
  }

  restore(chunks: Uint8Array[]): this {
    const restoration = this.machine.restore();
    for (const chunk of chunks) restoration.chunk(chunk);
    restoration.finish();
    return this;
  }

  #run({ kind, seqno, now, calendarOffset, session, body, versions, room }: Entry): Loose {
    const { machine } = this;
    // Releases up to 0.11.0 take the fields of a tick in its context.
    const context = { now, calendarOffset, viewstamp: { vid: 2, seqno }, ...room };
    switch (kind) {
      case "begin":
      case "upgrade":
        return { result: machine[kind](versions) };
      case "command":
        return machine.apply(body, session, context);
      case "query":
        return { reply: machine.query(body, now, undefined, undefined, undefined, calendarOffset) };
      case "expire":
      case "close":
        return { notices: machine.endSession(session, kind === "expire", context) };
      case "tick":
        return { notices: machine.tick(context, tickOf(room)) };
      case "snapshot":
        return { result: this.snapshot() };
      case "restart":
        try {
          this.restore(this.snapshot());
        } catch (error) {
          return { result: "failed", thrown: error };
        }
        return {};
    }
  }
}

/** Decodes the bytes that hold a value. */
function readable(value: unknown): unknown {
  try {
    return value instanceof Uint8Array ? decodeValue(value) : value;
  } catch {
    return Buffer.from(value as Uint8Array).toString("latin1");
  }
}

export function shown(value: unknown): string {
  const options = { depth: 7, maxStringLength: 120, maxArrayLength: 20, breakLength: Infinity, compact: true };
  return inspect(readable(value), options).replaceAll(/ \w+: undefined,?/g, "");
}

export function describe({ seqno, kind, session, now, body, versions, room }: Entry): string {
  return `entry ${seqno} at ${now}: ${kind} of ${session} ${shown(body ?? versions ?? room ?? "")}`;
}

/** The path to the first difference between two trees of plain values, with what each has there. */
export function differenceOf(a: Loose, b: Loose): string | undefined {
  if (Object.is(a, b)) return undefined;
  if (a instanceof Uint8Array && b instanceof Uint8Array) {
    if (Buffer.compare(a, b) === 0) return undefined;
    return differenceOf(readable(a), readable(b)) ?? `: the bytes of ${shown(a)}\n  and ${shown(b)}`;
  }
  if (typeof a === "string" && typeof b === "string") {
    const from = Math.max(0, a.split("").findIndex((unit, at) => unit !== b[at]) - 60);
    return `: ${shown(a.slice(from))}\n  and ${shown(b.slice(from))}`;
  }
  if (Object(a) !== a || Object(b) !== b) return `: ${shown(a)}\n  and ${shown(b)}`;
  for (const key in a) {
    const difference = differenceOf(a[key], b[key]);
    if (difference) return `.${key}${difference}`;
  }
  for (const key in b) if (!(key in a) && b[key] !== undefined) return `.${key}: nothing\n  and ${shown(b[key])}`;
  return undefined;
}

export function same(actual: unknown, expected: unknown, what: () => string): void {
  const difference = differenceOf(actual, expected);
  if (difference) throw new Error(`${what()} differs in ${difference}`);
}
