/**
 * Rules 41 to 44, for the jobs of workloads/agents.ts. The first two concern what clients get, so that workload checks
 * them. The others must hold after every entry.
 * @module
 */

import { decodeCall } from "../../../../src/kernel/protocol/calls.ts";
import { isJobCall } from "../../../../src/services/commit/job-call.ts";
import type { EndedJob, JobPage } from "../../../../src/services/jobs/machine/calls.ts";
import type { Rule, Violated, Watcher } from "../../../../src/testing/simulator/oracle/rule.ts";
import type { AskState } from "../../../../src/testing/simulator/workload/contract.ts";

const JOBS = "viewstampJobs";
export const AGENT_QUEUE = "agents";
export const END_QUEUE = "ended agents";

export function agentRules(hasAgents: boolean): Rule[] {
  const watching =
    (watcher: (ask: AskState, violated: Violated) => Watcher): Rule["watch"] =>
    (facts, violated) => {
      if (!hasAgents) return {};
      const own = watcher((...question) => facts.replay?.ask(...question), violated);
      // Until the cluster has agreed on the date, the jobs machine executes nothing and answers no query.
      const hasDate = (): boolean => facts.replay?.state.calendarOffset !== undefined;
      return { ...own, applied: (...step) => void (hasDate() && own.applied?.(...step)) };
    };
  return [
    { number: 41, statement: "A stream's reader ends with exactly the recorded values.", watch: () => ({}) },
    { number: 42, statement: "A large value arrives whole.", watch: () => ({}) },
    { number: 43, statement: "Each end of a job adds one job of onEnd, in the same entry.", watch: watching(ends) },
    { number: 44, statement: "A job.call has its effect if and only if it is recorded.", watch: watching(calls) },
  ];
}

function jobsOf(ask: AskState, queue: string): JobPage["jobs"] {
  const jobs: JobPage["jobs"][number][] = [];
  let after: string | undefined;
  do {
    const page = ask(JOBS, "list", { queue, after }) as JobPage;
    jobs.push(...page.jobs);
    after = page.next;
  } while (after !== undefined);
  return jobs;
}

/** The queue of `onEnd` has no worker, so it keeps its jobs in their order. */
function ends(ask: AskState, violated: Violated): Watcher {
  /** The state of each finished job, as of the previous entry. */
  let finished = new Map<string, string>();
  const expected: string[] = [];
  let lastCounts = "";
  return {
    applied({ seqno }) {
      const counts = [AGENT_QUEUE, END_QUEUE].map((queue) => JSON.stringify(ask(JOBS, "counts", queue))).join();
      if (counts === lastCounts) return;
      lastCounts = counts;
      const now = jobsOf(ask, AGENT_QUEUE).filter(({ state }) => ["done", "failed", "cancelled"].includes(state));
      for (const { id, state } of now) if (finished.get(id) !== state) expected.push(`${AGENT_QUEUE} ${id} ${state}`);
      finished = new Map(now.map(({ id, state }) => [id, state]));
      const found = jobsOf(ask, END_QUEUE).map(({ data }) => {
        const { queue, id, state } = data as EndedJob;
        return `${queue} ${id} ${state}`;
      });
      if (`${found.sort()}` !== `${expected.sort()}`)
        violated(`after ${seqno}, the ends ${expected} have added ${found}`);
    },
  };
}

function calls(ask: AskState, violated: Violated): Watcher {
  const compare = (id: string): void => {
    const isRecorded = (name: string): boolean => ask(JOBS, "readStep", { queue: AGENT_QUEUE, id, name }) !== undefined;
    const records = ["charge 1", "charge 2"].filter(isRecorded).length;
    const effects = ask("tester", "total", `agent ${id}`);
    if (effects !== records) violated(`${id} has recorded ${records} calls, and ${effects} have taken effect`);
  };
  return {
    applied({ kind, body }) {
      const call = kind === "command" ? decodeCall(body) : undefined;
      if (isJobCall(call)) compare((call.input as { readonly step: { readonly id: string } }).step.id);
    },
    ended() {
      for (const { id } of jobsOf(ask, AGENT_QUEUE)) compare(id);
    },
  };
}
