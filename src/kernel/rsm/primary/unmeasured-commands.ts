/**
 * Estimates how much memory the most recent commands may have added to the state. The state's size is measured only
 * from time to time. Near the quota, the primary adds this estimate to the last measurement before it admits another
 * command.
 * @module
 */

/** A built-in command adds at most `INPUT_COPIES` times its input plus `COMMAND_BYTES` (test/memory/growth.test.ts). */
const INPUT_COPIES = 3;
const COMMAND_BYTES = 1024;

export class UnmeasuredCommands {
  readonly #commands: { readonly seqno: number; readonly bytes: number }[] = [];
  #bytes = 0;

  add(seqno: number, inputBytes: number): void {
    const bytes = INPUT_COPIES * inputBytes + COMMAND_BYTES;
    this.#commands.push({ seqno, bytes });
    this.#bytes += bytes;
  }

  measured(through: number): void {
    const firstLater = this.#commands.findIndex(({ seqno }) => seqno > through);
    const covered = this.#commands.splice(0, firstLater < 0 ? this.#commands.length : firstLater);
    for (const { bytes } of covered) this.#bytes -= bytes;
  }

  /** Returns the bytes that the unmeasured commands may have added, if each adds `budget` beyond its input. */
  growth(budget: number): number {
    return this.#bytes + this.#commands.length * budget;
  }
}
