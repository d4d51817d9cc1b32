// The law: a handler sees the same values and errors, and has the same effects, wherever its job changes its worker.
// Only a replay that lacks a step's change to the data may end otherwise, by failing before any further effect.

import { ViewstampError } from "../../../../src/kernel/protocol/errors.ts";
import { PermanentError, RetryAfter } from "../../../../src/services/jobs/client/failures.ts";
import { Random } from "../../../../src/testing/simulator/world/random.ts";
import type { Loose } from "../support.ts";
import { connect, World } from "./worlds.ts";

const MAX_MS = 3_600_000;

class Declined extends Error {
  code = "declined";
  status = 402;
  response = { status: 402, issues: ["no funds"] };
}

const THROWN = {
  declined: () => new Declined("no funds"),
  bug: () => new TypeError("a bug", { cause: new Declined("no funds") }),
  own: () => new ViewstampError("Timeout", "late", { data: { ms: 5 } }),
  permanent: () => new PermanentError("no"),
  later: () => new RetryAfter(120_000),
  text: () => "a text",
};

/** Whether a `catch` tolerates its error. Several of these are mistakes, which must have one outcome too. */
const TESTS = {
  always: () => true,
  never: () => false,
  class: (error) => error instanceof Declined,
  otherClass: (error) => !(error instanceof Declined),
  ownClass: (error) => error instanceof ViewstampError && error.data.ms === 5,
  code: (error) => error.code === "declined",
  otherStatus: (error) => error.status !== 402,
  nested: (error) => error.response?.status === 402,
  unguarded: (error) => error.response.issues.pop(),
  cause: (error) => error.cause?.code === "declined",
  edits: (error) => error instanceof Error && ++(error as Loose).status === 403,
};

const RETHROWS = {
  same: (error) => error,
  cause: (cause) => new Error("wrapped", { cause }),
  aggregate: (error) => new AggregateError([error]),
  other: () => new Error("another"),
};

export function generate(seed: number): Loose {
  const random = new Random(seed);
  const nameIn = (table: object) => random.pick(Object.keys(table));
  let names = 0;
  const step = () => ({
    op: "step",
    name: `s${names++}`,
    failures: random.pick([0, 0, 1, 1, 2, 99]),
    thrown: random.chance(0.5) ? "declined" : nameIn(THROWN),
    attempts: random.pick([1, 1, 1, 2]),
    hasUndo: random.chance(0.2),
    changesData: random.chance(0.05),
    isAwaited: random.chance(0.93),
  });
  const block = (depth: number, min: number) => Array.from({ length: random.integer(min, 2) }, () => node(depth));
  const node = (depth: number) => {
    const op = random.pick(["step", "step", "step", "sleep", "version", ...(depth > 0 ? Array(5).fill("try") : [])]);
    if (op === "step") return step();
    if (op !== "try") return { op, name: `${op}${names++}` };
    const [body, first, fallback, last] = [1, 0, 0, 0].map((min) => block(depth - 1, min));
    return { op, body, first, fallback, last, test: nameIn(TESTS), rethrows: nameIn(RETHROWS) };
  };
  return [...block(2, 1), { op: "version", name: "last" }, step()];
}

/** Moves the job when it first reaches a point that `movesAt` selects. A point lies before and after each call. */
export async function run(program, machine, movesAt: (point: number) => boolean) {
  const world = new World();
  const { jobs, engine } = connect(world, false, () => {}, undefined, machine);
  const effects: string[] = [];
  const versions = new Set<number>();
  const tries = new Map<string, number>();
  const reached = new Set<string>();
  const handler = async (job) => {
    const point = async (name: string) => {
      // A rehearsal for `job.version` spreads the job, and so lacks the getter of its signal.
      const isRehearsal = Object.getOwnPropertyDescriptor(job, "signal")!.get === undefined;
      const place = `${name} ${job.attempt} ${job.isUndoing}`;
      if (isRehearsal || reached.has(place) || !movesAt(reached.add(place).size - 1)) return;
      await world.sleep(1);
      void worker.close({ graceMs: 0 }).then(() => (worker = work()));
      await new Promise(() => {});
    };
    const seen: unknown[] = [];
    const step = ({ name, failures, thrown, attempts, hasUndo, changesData }) => {
      const known = JSON.stringify([seen, job.data]);
      const body = () => {
        tries.set(name, (tries.get(name) ?? 0) + 1);
        effects.push(`${name} knows ${known}`);
        if (changesData) job.data.list.push(name);
        if (tries.get(name)! <= failures) throw THROWN[thrown]();
        return name;
      };
      return job.step(name, body, { attempts, undo: hasUndo ? () => effects.push(`undo ${name}`) : undefined });
    };
    const call = async (node) => {
      await point(`before ${node.name}`);
      if (node.op === "sleep") await job.sleep(node.name, 60_000);
      else if (node.op === "version") versions.add(await job.version(node.name, 2));
      else if (node.isAwaited) seen.push(await step(node));
      else void step({ ...node, attempts: 1, hasUndo: false, changesData: false });
      await point(`after ${node.name}`);
    };
    const attempt = async ({ body, first, fallback, last, test, rethrows }) => {
      try {
        await block(body);
      } catch (error) {
        seen.push([String(error), error.constructor.name, { ...error }]);
        await block(first);
        if (!TESTS[test](error)) throw RETHROWS[rethrows](error);
        await block(fallback);
      } finally {
        await block(last);
      }
    };
    const block = async (nodes) => {
      for (const node of nodes) await (node.op === "try" ? attempt(node) : call(node));
    };
    await block(program);
    return JSON.stringify(seen);
  };
  const work = () => jobs.work("q", handler, { onError() {} });
  let worker = work();
  let lacksChange = false;
  const ended = async () => {
    await jobs.add("q", { list: [] }, { id: "j", attempts: 4 });
    // A handler that rethrows a recorded RetryAfter is postponed for ever.
    await Promise.race([jobs.result("q", "j").catch(() => {}), world.sleep(MAX_MS)]);
    const { state, result, error } = (await jobs.get("q", "j"))!;
    lacksChange = error?.includes("this replay lacks the change") === true;
    return ["done", "failed"].includes(state) ? { state, result } : undefined;
  };
  const { value } = await world.finish(ended(), engine);
  return { outcome: { end: value, effects }, lacksChange, versions, points: reached.size };
}
