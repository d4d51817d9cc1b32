// The machine of subjects.release.ts, in a module of its own for the node's thread.
import * as v from "valibot";
import { command, defineMachine, query } from "../../../mod.ts";

export default defineMachine({
  name: "desk",
  version: 1,
  init: () => ({ last: undefined }),
  commands: { who: command(v.any(), (state, _input, ctx) => (state.last = ctx.subject)) },
  queries: {
    whose: query(v.any(), (_state, _input, ctx) => ctx.subject),
    crash: query(v.any(), () => {
      throw new Error("a bug");
    }),
  },
});

/** The subjects that handlers get with and without the option, and the text of a bug. */
export async function seenBy(app, queue: string): Promise<string[]> {
  const { who, whose, crash } = app.machines.desk;
  app.jobs.work(queue, (job) => job.call("who", who, 0, job.data));
  const seen: string[] = [];
  for (const options of [{ subject: "ada" }, {}]) {
    const inJob = await app.jobs.result(queue, (await app.jobs.add(queue, options)).id);
    const live = (await whose.live(0, options).next()).value;
    seen.push(`${await who(0, options)} ${await whose(0, options)} ${live} ${inJob}`);
  }
  return [...seen, await crash(0).catch((error) => error.cause.message)];
}
