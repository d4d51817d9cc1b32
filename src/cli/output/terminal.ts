/**
 * Where a command writes: data to standard output, messages to standard error, colours only where they are welcome.
 * @module
 */
import { writeSync } from "node:fs";

export interface Terminal {
  /** A line of data, to standard output. */
  data(line: string): void;
  /** The same, of a program that goes on when nobody can read it any more. */
  news(line: string): void;
  /** The same, of a program whose exit code is a verdict: it comes to that when nobody can read it any more. */
  finding(line: string): void;
  /** Data as it is, to standard output. */
  bytes(bytes: Uint8Array): void;
  /** A line for people, to standard error. */
  message(line: string): void;
  /** The same, of a program that goes on when nobody reads it. */
  story(line: string): void;
  readonly dataStyle: Style;
  readonly messageStyle: Style;
}

/** Each gives the text, in that colour or unchanged. */
export interface Style {
  bold(text: string): string;
  dim(text: string): string;
  red(text: string): string;
  green(text: string): string;
  yellow(text: string): string;
  cyan(text: string): string;
}

/** https://no-color.org; FORCE_COLOR, set and not "0", wins over a stream that is no terminal. */
export function wantsColor(isTerminal: boolean, environment: Readonly<Record<string, string | undefined>>): boolean {
  if ((environment["NO_COLOR"] ?? "") !== "") return false;
  const force = environment["FORCE_COLOR"] ?? "";
  if (force !== "") return force !== "0";
  return isTerminal && environment["TERM"] !== "dumb";
}

export function makeStyle(color: boolean): Style {
  const paint = (on: number, off: number) => (text: string) => (color ? `\x1b[${on}m${text}\x1b[${off}m` : text);
  return {
    bold: paint(1, 22),
    dim: paint(2, 22),
    red: paint(31, 39),
    green: paint(32, 39),
    yellow: paint(33, 39),
    cyan: paint(36, 39),
  };
}

/**
 * The streams of this process. Lines are written at once, so that nothing is lost when the process exits; a reader
 * of data that has gone away (`| head`) ends the program quietly, and messages may be lost.
 */
export function processTerminal(): Terminal {
  const { env, stdout, stderr } = process;
  return {
    data: (line) => writeAll(1, new TextEncoder().encode(`${line}\n`)),
    news: (line) => writeAll(1, new TextEncoder().encode(`${line}\n`), "unread"),
    finding: (line) => writeAll(1, new TextEncoder().encode(`${line}\n`), "unwanted"),
    bytes: (bytes) => writeAll(1, bytes),
    message: (line) => writeAll(2, new TextEncoder().encode(`${line}\n`), "gone"),
    story: (line) => writeAll(2, new TextEncoder().encode(`${line}\n`), "unread"),
    dataStyle: makeStyle(wantsColor(stdout.isTTY === true, env)),
    messageStyle: makeStyle(wantsColor(stderr.isTTY === true, env)),
  };
}

/** A pipe that is full is tried again after so long. */
const FULL_PIPE_MS = 5;

/**
 * A program that goes on waits for its reader for so long, and after that no more until there is one again. (On Deno the system
 * waits, without end.)
 */
const PATIENCE_MS = 50;

/** Readers that have left a pipe full. */
const deaf = new Set<number>();

/**
 * What may be lost: nothing; what a reader that has left did not want; what nobody can read, for a terminal that is gone, or a full
 * disk, is no reason to end; or also what nobody does read, for that is none to stand still.
 */
function writeAll(descriptor: 1 | 2, bytes: Uint8Array, lost?: "unwanted" | "gone" | "unread"): void {
  let rest = bytes;
  let waitedMs = 0;
  while (rest.length > 0) {
    try {
      rest = rest.subarray(writeSync(descriptor, rest));
      deaf.delete(descriptor);
    } catch (error) {
      const { code } = error as { code?: string };
      if (code === "EAGAIN" && !(lost === "unread" && (deaf.has(descriptor) || waitedMs >= PATIENCE_MS))) {
        // A slow reader: a loop without this would keep a processor busy.
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FULL_PIPE_MS);
        waitedMs += FULL_PIPE_MS;
        continue;
      }
      if (code === "EAGAIN") deaf.add(descriptor);
      if (lost === "gone" || lost === "unread") return;
      if (code !== "EPIPE") throw error;
      if (lost === "unwanted") return;
      process.exit(0);
    }
  }
}
