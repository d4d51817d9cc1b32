/**
 * The operations that clients performed, with their start and end times: the input of the checker.
 * @module
 */

/** An operation on one register. Absent is `null`. */
export type RegisterOp =
  | { readonly type: "get"; readonly value: string | null }
  /** `found` is the previous value, if known. `hadValue` says only that there was one. */
  | { readonly type: "put"; readonly value: string | null; readonly found?: string | null; readonly hadValue?: true }
  | { readonly type: "append"; readonly value: string }
  /** Sets `to` if the value is `from`, which `done` reports. `found` is the previous value, if known. */
  | {
      readonly type: "cas";
      readonly from: string | null;
      readonly to: string | null;
      readonly done: boolean;
      readonly found?: string | null;
    };

/**
 * An operation from time `call` to `end`. Without an end its outcome is unknown: it may take effect at any time, or
 * never.
 */
export interface HistoryEntry<Op> {
  readonly client: number;
  readonly call: number;
  readonly end: number | undefined;
  /** An operation without an end is recorded as if it had succeeded. */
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
