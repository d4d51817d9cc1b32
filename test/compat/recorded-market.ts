// The machines of the recordings from 0.16.0 on. They use subjects, indexes, deadlines, jobs and random numbers. The
// recordings hold only their inputs, so they must never change: an edit here is an edit of a deployed machine.
import * as v from "valibot";
import type { Loose } from "../services/jobs/support.ts";

export const QUEUE = "sold";

const byOwner = ({ owner }) => [owner];
const byEnd = ({ endsAt }) => [endsAt];

/** Takes the API of a release, or the current one. The result is version 2. */
export function marketOf({ command, defineMachine, MachineError, query, Table }: Loose): Loose {
  const draw = (state, by: string, ctx?) => {
    const numbers = [ctx?.random(), Math.random(), ctx?.random(), Math.random()];
    state.draws.set(state.count++, { by, numbers });
    return numbers;
  };
  const definition = {
    name: "market",
    queues: [QUEUE],
    init: () => ({ lots: new Table(), draws: new Table(), count: 0, salt: Math.random() }),
    indexes: { lots: { byOwner, byEnd } },
    commands: {
      offer: command(v.object({ id: v.number(), lastsMs: v.number() }), (state, { id, lastsMs }, ctx) => {
        state.lots.set(id, { owner: ctx.subject ?? "the server", endsAt: ctx.now + lastsMs });
        return draw(state, "offer", ctx);
      }),
      withdraw: command(v.number(), (state, id, ctx) => {
        const numbers = draw(state, "withdraw", ctx);
        if (state.lots.get(id)?.owner !== ctx.subject) throw new MachineError("NOT_YOURS", { numbers });
        return state.lots.delete(id);
      }),
      announce: command(v.number(), (_state, id, ctx) => ctx.addJob(QUEUE, { id, luck: ctx.random() })),
      copy: command(v.undefined(), (state, _input, ctx) => {
        const copy = { ...ctx };
        return draw(state, `a copy for ${copy.subject}, made for ${ctx.subject}`, copy);
      }),
      mark: command(v.number(), (state, mark, ctx) => {
        const found = ctx.mark;
        ctx.mark = mark;
        return draw(state, `the mark ${found}`);
      }),
    },
    queries: {
      draws: query(v.undefined(), ({ draws }) => [...draws]),
      lots: query(v.undefined(), ({ lots }) => [...lots.by(byOwner)].map(([id, { owner }]) => `${owner} ${id}`)),
    },
    deadline: ({ lots }) => {
      for (const [, { endsAt }] of lots.by(byEnd)) return endsAt;
    },
    // Only an even lot needs the queue.
    tick(state, ctx) {
      const [[id]] = state.lots.by(byEnd);
      state.lots.delete(id);
      const numbers = draw(state, `the end of ${id}`, ctx);
      if (id % 2 === 0) ctx.addJob(QUEUE, { id, numbers });
    },
    sessionEnded: (state, _session, ctx) => void draw(state, "sessionEnded", ctx),
  };
  const migrate = (state) => {
    draw(state, "migrate");
    return state;
  };
  return defineMachine({ ...definition, version: 2, previous: defineMachine({ ...definition, version: 1 }), migrate });
}

/** Has its own `snapshot`, and a field beside its map that is sometimes `null` or `undefined`. */
export function tillOf({ command, defineMachine, MachineError, query, VersionedMap }: Loose): Loose {
  const init = () => ({ cents: new VersionedMap(), last: null });
  return defineMachine({
    name: "till",
    version: 1,
    init,
    commands: {
      pay: command(v.any(), (state, { to, last, fails }, ctx) => {
        state.cents.set(to, (state.cents.get(to) ?? 0) + Math.ceil(ctx.random() * 100));
        state.last = last;
        if (fails) throw new MachineError("ON_PURPOSE");
        return state.cents.get(to);
      }),
    },
    queries: { all: query(v.undefined(), ({ cents, last }) => ({ cents: [...cents].sort(), last })) },
    snapshot: ({ cents, last }) => [{ cents: [...cents].sort(), last }].values(),
    restore: (state = init()) => ({
      chunk({ cents, last }) {
        for (const [to, sum] of cents) state.cents.set(to, sum);
        state.last = last;
      },
      finish: () => state,
    }),
  });
}
