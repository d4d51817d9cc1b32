import * as v from "valibot";
import { type CommandContext, command, defineMachine, open, type StepContext } from "viewstamp";
import { compiles } from "./support.ts";

compiles("the jobs of a commit have the data of their queues", async () => {
  const app = await open<{ mail: { to: string }; count: number }>({ cluster: "a:1" });
  await app.locks.request("l", (lock) =>
    app.commit({ holding: [lock], jobs: [{ queue: "mail", data: { to: "ann" }, delayMs: 1 }], release: true }),
  );
  // @ts-expect-error: this is the data of another queue
  await app.commit({ jobs: [{ queue: "mail", data: 1 }] });
  // @ts-expect-error: a name is no lock
  await app.commit({ holding: ["l"] });
});

compiles("handlers have addJob, and a context that a test makes needs none", () => {
  const machine = defineMachine({
    name: "m",
    version: 1,
    queues: ["q"],
    init: () => ({}),
    commands: { run: command(v.number(), (_state, input, ctx) => ctx.addJob("q", input, { key: "k" })) },
    deadline: () => 0,
    tick: (_state, ctx) => ctx.addJob("q", 1),
    // @ts-expect-error: only commands and ticks add jobs
    sessionEnded: (_state, _session, ctx) => ctx.addJob("q", 1),
  });
  const step: StepContext = { now: 0, viewstamp: { vid: 1, seqno: 1 }, random: () => 0, notify: () => {} };
  machine.commands.run({}, 1, { ...step, session: "1.1" } satisfies CommandContext);
  machine.tick?.({}, step);
});
