/**
 * Streams a JSON object that contains one long list, a line per item, so that the list need not fit in memory.
 * @module
 */
import type { Terminal } from "./terminal.ts";

export class JsonList {
  readonly #terminal: Terminal;
  readonly #opening: string;
  #hasItems = false;

  /** `before` holds the fields that precede the list. Nothing is printed yet. */
  constructor(terminal: Terminal, before: object, name: string) {
    this.#terminal = terminal;
    this.#opening = `${JSON.stringify(before).slice(0, -1)},${JSON.stringify(name)}:[`;
  }

  add(item: unknown): void {
    if (!this.#hasItems) this.#terminal.data(this.#opening);
    this.#terminal.data(`${this.#hasItems ? "," : ""}${JSON.stringify(item)}`);
    this.#hasItems = true;
  }

  /** Closes the list, and prints the fields that follow it. */
  end(after: object): void {
    this.#terminal.data(`${this.#hasItems ? "" : this.#opening}],${JSON.stringify(after).slice(1)}`);
  }

  /** Closes a partly printed object with an `error` field, so that the output stays valid JSON. */
  fail(error: unknown): void {
    if (this.#hasItems) this.end({ error: error instanceof Error ? error.message : String(error) });
  }
}
