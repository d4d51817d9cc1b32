/**
 * Reports for `status` what the users' machines cost this node: how often each command and query ran, how long it took,
 * and how large each index is.
 * @module
 */
import { calleeOf } from "../protocol/calls.ts";
import type { CallCosts, CostMeter, IndexCosts, MachineCosts, Stopwatch, WatchCounts } from "../protocol/costs.ts";
import type { Reached } from "./contracts/interceptor.ts";
import type { CallKind } from "./definitions/access.ts";
import type { Router } from "./router.ts";
import type { CallCounts } from "./runner/counts.ts";
import type { MachineRunner } from "./runner.ts";

export class CombinedCosts implements CostMeter {
  readonly #router: Router;
  /** Returns the machine calls in a request, including those wrapped in a commit or an HTTP gateway command. */
  readonly #reaches: (body: Uint8Array) => readonly Reached[];

  constructor(router: Router, reaches: (body: Uint8Array) => readonly Reached[]) {
    this.#router = router;
    this.#reaches = reaches;
  }

  timeWith(stopwatch: Stopwatch): void {
    for (const runner of this.#router.all.values()) runner.stopwatch = stopwatch;
  }

  replayThrough(seqno: number): void {
    for (const { counts } of this.#router.users) counts.replayedThrough = seqno;
  }

  denied(kind: CallKind, body: Uint8Array): void {
    for (const call of this.#reaches(body)) {
      const counts = this.#countsOf(kind, call);
      if (counts !== undefined) counts.denials++;
    }
  }

  watchCounts(query: Uint8Array): WatchCounts | undefined {
    const callee = calleeOf(query);
    return callee && this.#countsOf("query", callee);
  }

  report(): MachineCosts[] {
    return this.#router.running.filter(({ isUsers }) => isUsers).map(costsOf);
  }

  #countsOf(kind: CallKind, { machine, name }: Pick<Reached, "machine" | "name">): CallCounts | undefined {
    return this.#router.all.get(machine)?.counts[kind].get(name);
  }
}

function costsOf(runner: MachineRunner): MachineCosts {
  const { name: machine, parts, counts } = runner;
  const commands = Object.keys(parts.commands).map((name): CallCosts => {
    const { runs, refusals, denials, ms } = counts.command.get(name)!;
    return { name, runs, refusals, denials, ms };
  });
  const queries = Object.keys(parts.queries).map((name) => ({ name, ...counts.query.get(name)! }));
  return { machine, commands, queries, indexes: [...indexCostsOf(runner), ...runner.drafts.costs] };
}

function indexCostsOf({ tables }: MachineRunner): IndexCosts[] {
  return (tables?.stored ?? []).flatMap(({ name: table, index, rows }) =>
    index === undefined ? [] : { table, name: index, entries: rows.size, bytes: rows.bytes },
  );
}
