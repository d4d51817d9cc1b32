/**
 * Rules 32 to 34. The models of locks and jobs, and a map of the keys that commits write, say what each commit must do.
 * @module
 */

import { decodeCall, decodeReply } from "../../../../src/kernel/protocol/calls.ts";
import type { CommitInput } from "../../../../src/services/commit/calls.ts";
import { isCommit } from "../../../../src/services/commit/executor.ts";
import type { Committed } from "../../../../src/services/jobs/client/commit-types.ts";
import type { KvVersioned } from "../../../../src/services/kv/values.ts";
import type { Rule, Violated, Watcher } from "../../../../src/testing/simulator/oracle/rule.ts";
import type { AskState } from "../../../../src/testing/simulator/workload/contract.ts";
import { JOBS_MACHINE, type JobModel } from "./jobs.ts";
import type { LockModel } from "./lock-model.ts";

const STATEMENTS = {
  32: "A commit takes effect as a whole, if and only if it is done.",
  33: "A commit is done only while its locks and its attempt are held.",
  34: "The effects of a job are committed at most once.",
} as const;

type RuleNumber = keyof typeof STATEMENTS;

export function commitRules(locks: LockModel, jobs: JobModel): Rule[] {
  const reporters = new Map<RuleNumber, Violated>();
  return ([32, 33, 34] as const).map((number) => ({
    number,
    statement: STATEMENTS[number],
    watch: (facts, violated) => {
      reporters.set(number, violated);
      const ask: AskState = (...question) => facts.replay?.ask(...question);
      return number === 32 ? watcher(locks, jobs, ask, (rule, text) => reporters.get(rule)?.(text)) : {};
    },
  }));
}

function watcher(
  locks: LockModel,
  jobs: JobModel,
  ask: AskState,
  violated: (rule: RuleNumber, text: string) => void,
): Watcher {
  const versions = new Map<string, number>();
  const finished = new Set<string>();
  return {
    applied(entry, result) {
      if (entry.kind !== "command" || result.duplicate || result.reply === undefined) return;
      const call = decodeCall(entry.body);
      if (!isCommit(call)) return;
      const reply = decodeReply(result.reply);
      if (reply.type === "failed" || (reply.type === "refused" && reply.code === "~NoParticipant")) return;
      const { checks = [], writes = [], jobs: added = [], outcome } = call.input as CommitInput;
      const committed = reply.type === "ok" ? (reply.value as Committed) : undefined;
      const what = `the commit at ${entry.seqno}`;

      if (committed?.done && outcome !== undefined) {
        if (finished.has(outcome.id)) violated(34, `${what} applies the effects of ${outcome.id} again`);
        finished.add(outcome.id);
      }
      const isLive = outcome === undefined || jobs.job(outcome.queue, outcome.id)?.live?.token === outcome.token;
      const isHeld = isLive && locks.stepOf(entry, result)?.wereHeld === true;
      if (isHeld !== (committed !== undefined))
        violated(33, `${what} is ${isHeld ? "refused to a holder" : "accepted from a former holder"}`);
      const checksHold = checks.every(({ key, version }) => (versions.get(key) ?? 0) === version);
      if (committed !== undefined && committed.done !== checksHold) violated(32, `${what} misjudges its checks`);

      for (const { key } of writes) {
        if (committed?.done) versions.set(key, entry.seqno);
        const found = (ask("kv", "get", key) as KvVersioned | undefined)?.version;
        if (found !== versions.get(key)) violated(32, `${what} leaves ${key} at ${found}, not ${versions.get(key)}`);
      }
      for (const { queue, id = "" } of added) {
        const isExpected = committed?.done || jobs.job(queue, id) !== undefined;
        if (isExpected !== (ask(JOBS_MACHINE, "get", { queue, id }) !== undefined))
          violated(32, `${what} ${isExpected ? "omits" : "adds"} the job ${id}`);
      }
      if (committed?.done) jobs.committed(added, committed.jobs, outcome);
    },
  };
}
