/**
 * Prints the demo's output, in colour on a terminal.
 * @module
 */
import type { Fact } from "./replica-process.ts";

const { env, stdout } = process;
const forced = env["FORCE_COLOR"] ?? "";
const colored = (env["NO_COLOR"] ?? "") === "" && (forced === "" ? stdout.isTTY === true : forced !== "0");

function paint(code: number): (text: string) => string {
  return (text) => (colored ? `\x1b[${code}m${text}\x1b[39m` : text);
}

export const red: (text: string) => string = paint(31);
export const green: (text: string) => string = paint(32);
export const cyan: (text: string) => string = paint(36);
export const gray: (text: string) => string = paint(90);

export class Narrator {
  readonly #startedAt: number = performance.now();
  readonly #views = new Set<number | undefined>();
  #steps = 0;

  say(text = ""): void {
    console.log(text);
  }

  /** A line with the time since the start. */
  tell(text: string): void {
    const seconds = ((performance.now() - this.#startedAt) / 1000).toFixed(2);
    console.log(`${gray(`${seconds.padStart(6)} s`)}  ${text}`);
  }

  /** A numbered heading. */
  step(title: string): void {
    console.log(`\n${cyan(`${++this.#steps}. ${title}`)}`);
  }

  /** Prints each view once, although every node reports it. */
  hear({ event, vid, members, primary }: Fact): void {
    if (event !== "view" || this.#views.has(vid)) return;
    this.#views.add(vid);
    this.tell(`view ${vid}: members ${members?.join(" ")}, primary ${primary}`);
  }
}
