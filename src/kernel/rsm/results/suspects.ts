/**
 * Finds the log entry at which a replica first computed a different result from the primary, so that the error can name
 * the handler at fault.
 *
 * Replicas compare the hashes of their results only once per heartbeat. So after a mismatch, the replica asks the
 * primary for its hash at each index since the last match, and looks for the first that differs.
 * @module
 */

import type { Entry } from "../../protocol/entry.ts";
import type { ObservedMachine } from "../../protocol/machine.ts";
import { type Divergence, type HashSeries, MAX_SUSPECTS, type SeqnoRange } from "../../protocol/results.ts";
import { loggedCall } from "../../protocol/subject.ts";
import type { ReplicatedLog } from "../log/replicated-log.ts";

export type Finding = Pick<Divergence, "suspects" | "firstSeqno">;

interface Suspect {
  readonly name: string;
  /** Whether the entry is a command of a user's machine. */
  readonly isLikely: boolean;
}

/** The entries between the last matching hash and the first mismatch. Kept even after the state is repaired. */
export class Suspects {
  /** This replica's hashes. The first is from before the first suspect. */
  readonly #own: HashSeries;
  /** By log index; an entry that a snapshot has replaced is missing. */
  readonly #entries: Map<number, Suspect> = new Map();

  constructor(own: HashSeries, log: ReplicatedLog, machine: ObservedMachine) {
    this.#own = own;
    const { from, through } = this.range;
    for (let seqno = Math.max(from, log.base.seqno) + 1; seqno <= through; seqno++)
      this.#entries.set(seqno, suspectOf(log.entry(seqno), machine));
  }

  /** The log indexes for which the primary's hashes are needed to find the entry at fault. */
  get range(): SeqnoRange {
    const { from, hashes } = this.#own;
    return { from, through: from + hashes.length - 1 };
  }

  /** Returns the likely suspects without the primary's hashes: the commands to users' machines, newest first. */
  candidates(): Finding {
    const names = [...this.#entries.values()].filter(({ isLikely }) => isLikely).map(({ name }) => name);
    return { suspects: [...new Set(names.reverse())].slice(0, MAX_SUSPECTS) };
  }

  /** Returns the entry before which the hashes match and after which they differ, or `undefined` if there is none. */
  culprit(served: HashSeries): Finding | undefined {
    for (const [seqno, { name }] of this.#entries) {
      const [before, after] = [hashAt(served, seqno - 1), hashAt(served, seqno)];
      if (before === hashAt(this.#own, seqno - 1) && after !== undefined && after !== hashAt(this.#own, seqno))
        return { suspects: [name], firstSeqno: seqno };
    }
    return undefined;
  }
}

export function hashAt({ from, hashes }: HashSeries, seqno: number): number | undefined {
  return hashes[seqno - from];
}

function suspectOf({ seqno, kind, body }: Entry, { memory, build }: ObservedMachine): Suspect {
  const callee = kind === "command" ? memory.calleeOf(loggedCall(body).body) : undefined;
  if (callee !== undefined)
    return { name: callee.name, isLikely: build.users.some((name) => callee.name.startsWith(`${name}.`)) };
  // The first entry hashes the whole state.
  return { name: seqno === 1 ? "init" : (HOOKS[kind] ?? `an entry of the kind "${kind}"`), isLikely: false };
}

const HOOKS: Partial<Record<Entry["kind"], string>> = {
  tick: "tick",
  end: "sessionEnded",
  upgrade: "migrate or init",
};
