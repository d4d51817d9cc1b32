/**
 * Every rule of docs/internals/invariants.md: those that hold for any machine, and those of the built-in machines.
 * @module
 */

import type { Rule } from "../../../../src/testing/simulator/oracle/rule.ts";
import { RULES } from "../../../../src/testing/simulator/oracle/rules.ts";
import type { Host } from "../../../../src/testing/simulator/world/process.ts";
import { slowNodes } from "../operators/slow-node-check.ts";
import { agentRules } from "./agents.ts";
import { majorityDate } from "./calendar.ts";
import type { ObservedClients } from "./client-beliefs.ts";
import { commitRules } from "./commits.ts";
import { draining } from "./draining.ts";
import { exclusion } from "./exclusion.ts";
import { expiry } from "./expiry.ts";
import { JobModel } from "./jobs.ts";
import { LockModel } from "./lock-model.ts";
import { oneResult } from "./one-result.ts";
import { servedResults } from "./served-results.ts";
import { service } from "./service.ts";
import { freshMirrors, subscriptionRules } from "./subscriptions.ts";
import { tokens } from "./tokens.ts";
import { wakeUps } from "./wake-ups.ts";

/** The rules for one run. A rule listed here replaces the general one with the same number. */
export function allRules(
  model: LockModel = new LockModel(),
  clients?: ObservedClients,
  jobs: JobModel = new JobModel(),
  hostOf: (id: string) => Host | undefined = () => undefined,
  hasAgents: boolean = false,
): readonly Rule[] {
  const own: readonly Rule[] = [
    exclusion(model),
    tokens(model, clients),
    wakeUps(model),
    expiry,
    oneResult(model),
    servedResults,
    ...subscriptionRules,
    majorityDate(hostOf),
    ...jobs.rules(),
    freshMirrors,
    slowNodes,
    draining,
    service,
    ...commitRules(model, jobs),
    ...agentRules(hasAgents),
  ];
  const general = RULES.filter(({ number }) => !own.some((rule) => rule.number === number));
  return [...general, ...own].sort((a, b) => a.number - b.number);
}
