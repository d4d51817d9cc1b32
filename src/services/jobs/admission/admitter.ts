/**
 * Admits the commands of one view by the thresholds that jobs need (docs/internals/resources.md).
 * @module
 */
import type { Admitter, Candidate, Decision, Demand, LogPosition, Usage } from "../../../kernel/protocol/quota.ts";
import type { QuotaTick, SetAside } from "../machine/quota/figures.ts";
import { SHORTAGE } from "../machine/quota/shares.ts";
import { demandOf, freeAfter, freeOutOfTurn, isRefusedAtOnce } from "./demands.ts";
import { FirstRecordWait } from "./first-record-wait.ts";
import { type Usage as JobUsage, leastFreeForJobs } from "./free-quota.ts";
import type { JobMemory } from "./job-memory.ts";
import { QuotaTicks } from "./ticks.ts";

interface JobDemand extends Demand {
  readonly bodyBytes: number;
  /** For the large value of a step: whether it would be that step's turn, as far as the executed entries show. */
  readonly hasTurn?: boolean;
}

/** Values that are admitted together must all leave quota for their jobs, or each would keep out the others. */
const LARGE_VALUE = { pendingWeight: 1 + 1 / SHORTAGE.backlogPerFree };

export class JobAdmitter implements Admitter<JobDemand> {
  readonly #memory: JobMemory;
  readonly #log: LogPosition;
  readonly #ticks: QuotaTicks;
  readonly #wait: FirstRecordWait = new FirstRecordWait();
  /** The last large value of a step that was admitted. Until it is executed, the state does not show its turn. */
  #stepSeqno = 0;

  constructor(memory: JobMemory, log: LogPosition, takesShortages: () => boolean) {
    this.#memory = memory;
    this.#log = log;
    this.#ticks = new QuotaTicks(log, takesShortages);
  }

  /** No command has less free quota than a job for the longest queue. */
  isNear(body: Uint8Array, usage: Usage, growth: number): boolean {
    return (
      growth >= leastFreeForJobs(this.#memory.withJobs(usage), true) || this.#memory.setAsideBy(body) !== undefined
    );
  }

  demandOf(command: Candidate, plain: Usage): JobDemand | undefined {
    const usage = this.#memory.withJobs(plain);
    const setAside = this.#memory.setAsideBy(command.body);
    const demand = setAside ? this.#demandToSetAside(setAside, usage) : demandOf(command, usage, this.#memory);
    return demand && { ...demand, bodyBytes: command.body.length };
  }

  decide({ kind, hasTurn, bodyBytes }: JobDemand, fits: boolean, usage: Usage, now: number): Decision {
    if (fits && hasTurn !== undefined) this.#stepSeqno = this.#log.end() + 1;
    if (fits && !(kind === "firstRecord" && this.#ticks.isLoweringLimit)) return "admit";
    if (hasTurn && this.#stepSeqno > this.#log.applied()) return "wait";
    if (this.#wait.letsPass(kind, bodyBytes, now)) return "admit";
    return isRefusedAtOnce(kind, this.#memory.withJobs(usage)) ? "refuse" : "measure";
  }

  appended(kind: string, bodyBytes: number): void {
    this.#wait.appended(kind, bodyBytes);
  }

  takeTick(usage: Usage): QuotaTick | undefined {
    return this.#ticks.take(this.#memory.withJobs(usage));
  }

  #demandToSetAside(setAside: SetAside, usage: JobUsage): Omit<JobDemand, "bodyBytes"> {
    const free = freeAfter(setAside, usage, this.#memory);
    const demand = { kind: "jobs", free, ...("value" in setAside && LARGE_VALUE) };
    if (setAside.turn?.isStep !== true) return demand;
    const hasTurn = setAside.turn.ahead === undefined;
    const isSure = hasTurn && this.#stepSeqno <= this.#log.applied();
    return { ...demand, hasTurn, free: isSure ? free : Math.min(free, freeOutOfTurn(setAside, usage)) };
  }
}
