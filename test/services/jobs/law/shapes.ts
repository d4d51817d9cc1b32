// Ways of writing or deploying a saga in which a replay could take another path than the run before it.
import { RetryAfter } from "../../../../src/services/jobs/client/failures.ts";
import type { Loose } from "../support.ts";

const POLLS = 5;

/** Each gets a function that runs the shape's own steps, `x0` and `x1`. The first has `failures`. */
export const SHAPES: Record<string, Loose> = {
  fallback: {
    failures: 1,
    async run(job, step) {
      try {
        await step(0);
      } catch (error) {
        if (error.name !== "RangeError") throw error;
        await step(1);
        await job.sleep("term", 5000);
      }
    },
    *faults({ timeline = [] }) {
      const isDone = (name) => timeline.some((one) => one.name === name && one.state === "done");
      if (isDone("x0") && isDone("x1")) yield "both branches were taken";
    },
  },
  commit: {
    async run(job, step) {
      await job
        .commit({ checks: [{ key: "k", version: 1 }] })
        .catch((error) => (error.code === "Conflict" ? step(0) : Promise.reject(error)));
    },
  },
  polling: {
    async run(job, _, { seen }) {
      const poll = () => (seen.push("poll") < POLLS ? Promise.reject(new RetryAfter(1000)) : undefined);
      await job.step("poll", poll, { attempts: 2 });
    },
    *faults(_, { seen, crashes }, reports) {
      const count = reports.filter(({ error }) => /"poll" has used up.*PermanentError/.test(error.message)).length;
      if (count > 1 || (count === 0 && seen.length === POLLS && !crashes)) yield `polling is reported ${count} times`;
    },
  },
  version: {
    failures: 1,
    isFirst: true,
    async run(job, step, { seen }) {
      await step(0).catch((error) => step(1).then(() => Promise.reject(error)));
      const version = await job.version("pricing", 2);
      if (!job.isUndoing) seen.push(version);
    },
    faults: (_, { seen }) => (seen.includes(1) ? ["a new job got version 1"] : []),
  },
  misuse: {
    run: (job, _, { seen }) => job.step("mail", () => seen.push("mail") && job.sleep("inside", 1), { attempts: 3 }),
    faults: (_, { seen, crashes }) => (seen.length > 1 + crashes ? [`${seen.length} mails were sent`] : []),
  },
  addition: {
    hidesUndos: true,
    async run(job, _, ledger) {
      if (!ledger.isDeployed && !job.isUndoing) return;
      if (await job.step("is free", () => false)) ledger.freeRuns.add(job.token);
    },
  },
  removal: {
    hidesUndos: true,
    run: async (job, step, ledger) => ledger.isDeployed || job.isUndoing || step(0),
  },
};
