/**
 * What clients asked and were told, with the moments in between: the input of the checkers.
 * @module
 */

/** An operation on one register. Absent is `null`. */
export type RegisterOp =
  | { readonly type: "get"; readonly value: string | null }
  /** `found`, if it is there: what the value was before; `hadValue`: that there was one, whatever it was. */
  | { readonly type: "put"; readonly value: string | null; readonly found?: string | null; readonly hadValue?: true }
  | { readonly type: "append"; readonly value: string }
  /** Sets `to` if the value is `from`; `done` says whether it was, `found`, if it is there, what the value was. */
  | {
      readonly type: "cas";
      readonly from: string | null;
      readonly to: string | null;
      readonly done: boolean;
      readonly found?: string | null;
    };

/** Made at `call`, answered at `end`; without an end the outcome was never learned: it may happen at any time, or never. */
export interface HistoryEntry<Op> {
  readonly client: number;
  readonly call: number;
  readonly end: number | undefined;
  /** An operation without an end has the answer it would give if it happened with success. */
  readonly op: Op;
}

/** Records operations on registers. `begin` returns a number, by which one of the other methods ends the operation. */
export interface HistoryRecorder {
  begin(client: number, key: string, op: RegisterOp): number;
  close(number: number, op: RegisterOp): void;
  failed(number: number, error: unknown): void;
  /** The reply says nothing about the register. */
  drop(number: number): void;
}
