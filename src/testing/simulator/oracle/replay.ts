/**
 * The oracle's own replica. It executes each entry once, when it is committed, and never restarts or restores.
 * @module
 */
import { decodeReply, encodeCall } from "../../../kernel/protocol/calls.ts";
import type { Entry } from "../../../kernel/protocol/entry.ts";
import type { MachineVersion, ReplicatedMachine } from "../../../kernel/protocol/machine.ts";
import { type AppliedEntry, ReplicatedState } from "../../../kernel/rsm/state/state.ts";
import type { ObservedState } from "./observed.ts";

export class Replay {
  readonly #newMachine: () => ReplicatedMachine;
  readonly #state: ReplicatedState;
  /** The running hash at each log index, from 0. */
  readonly #hashes: number[] = [];

  constructor(newMachine: () => ReplicatedMachine, origin: readonly MachineVersion[] = []) {
    this.#newMachine = newMachine;
    this.#state = new ReplicatedState(newMachine());
    if (origin.length > 0) this.#state.begin(origin);
    this.#hashes.push(this.#state.hash);
  }

  get applied(): number {
    return this.#state.applied.seqno;
  }

  apply(entry: Entry): AppliedEntry {
    const result = this.#state.apply(entry);
    this.#hashes.push(this.#state.hash);
    return result;
  }

  /** The running hash at an executed log index. */
  hashAt(seqno: number): number | undefined {
    return this.#hashes[seqno];
  }

  get state(): ObservedState {
    return this.#state;
  }

  /** The result of restoring a snapshot of the current state. */
  restored(): ObservedState {
    const state = new ReplicatedState(this.#newMachine());
    const restoration = state.restore(this.#state.applied);
    const chunks = this.#state.snapshot();
    for (let next = chunks.next(); next.done !== true; next = chunks.next()) restoration.chunk(next.value);
    restoration.finish();
    return state;
  }

  /** @throws {Error} if the query is refused or fails */
  ask(machine: string, query: string, input: unknown): unknown {
    return askState(this.#state, machine, query, input);
  }
}

/** @throws {Error} if the query is refused or fails */
export function askState(state: ObservedState, machine: string, query: string, input: unknown): unknown {
  const reply = decodeReply(state.query(encodeCall(machine, query, input)));
  if (reply.type !== "ok") throw new Error(`${machine}.${query} gives ${JSON.stringify(reply)}`);
  return reply.value;
}
