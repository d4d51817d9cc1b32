/**
 * The commands of one kind that the primary has appended near the quota, and that no measurement covers yet.
 * @module
 */

/** A built-in command adds at most this much for its input (test/memory/growth.test.ts). */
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

  /** How much they may have added, if each adds `allowance` beyond its input. */
  growth(budget: number): number {
    return this.#bytes + this.#commands.length * budget;
  }
}
