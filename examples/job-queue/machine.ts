/**
 * A job queue. A claimed job belongs to its worker's session, and returns to the queue when that session ends.
 * @module
 */
import * as v from "valibot";
import type { Command, Machine, Query, SessionId } from "viewstamp";
import { command, defineMachine, MachineError, query } from "viewstamp";

interface Queue {
  lastId: number;
  /** How often a job has entered `waiting`. */
  offers: number;
  waiting: Map<number, string>;
  claimed: Map<number, { task: string; by: SessionId }>;
  results: Map<number, string>;
}

// Only this repository's `isolatedDeclarations` needs these types written out; `defineMachine` infers them.
type Commands = {
  submit: Command<Queue, string, number>;
  claim: Command<Queue, undefined, { id: number; task: string } | undefined>;
  finish: Command<Queue, { id: number; result: string }, void>;
  forget: Command<Queue, number, boolean>;
};
type Queries = { offers: Query<Queue, undefined, number>; result: Query<Queue, number, string | undefined> };

function offer(queue: Queue, id: number, task: string): number {
  queue.waiting.set(id, task);
  queue.offers++;
  return id;
}

const jobs: Machine<"jobs", Queue, Commands, Queries> = defineMachine({
  name: "jobs",
  version: 1,
  init: (): Queue => ({ lastId: 0, offers: 0, waiting: new Map(), claimed: new Map(), results: new Map() }),
  commands: {
    submit: command(v.string(), (queue, task) => offer(queue, ++queue.lastId, task)),
    claim: command(
      v.undefined(),
      (queue, _input, ctx) => {
        const [oldest] = queue.waiting;
        if (oldest === undefined) return undefined;
        const [id, task] = oldest;
        queue.waiting.delete(id);
        queue.claimed.set(id, { task, by: ctx.session });
        return { id, task };
      },
      { grows: false },
    ),
    finish: command(v.object({ id: v.number(), result: v.string() }), (queue, { id, result }, ctx) => {
      if (queue.claimed.get(id)?.by !== ctx.session) throw new MachineError("NOT_YOURS", { id });
      queue.claimed.delete(id);
      queue.results.set(id, result);
    }),
    forget: command(v.number(), (queue, id) => queue.results.delete(id), { grows: false }),
  },
  queries: {
    // A live query may skip values. The queue's length could go 1, 0, 1 unnoticed; this count only rises.
    offers: query(v.undefined(), (queue) => queue.offers),
    result: query(v.number(), (queue, id) => queue.results.get(id)),
  },
  sessionEnded: (queue, session) => {
    for (const [id, { task, by }] of queue.claimed) {
      if (by !== session) continue;
      queue.claimed.delete(id);
      offer(queue, id, task);
    }
  },
});

export default jobs;
