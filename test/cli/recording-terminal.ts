// The real terminal on streams that record each write, without its line end.
import { makeTerminal, type Terminal } from "../../src/cli/output/terminal.ts";

export function recordingTerminal(
  isTerminal = false,
  environment = {},
): { terminal: Terminal; data: string[]; messages: string[] } {
  const data: string[] = [];
  const messages: string[] = [];
  const write = (descriptor: 1 | 2, bytes: Uint8Array): void => {
    (descriptor === 1 ? data : messages).push(new TextDecoder().decode(bytes).replace(/\n$/, ""));
  };
  return { terminal: makeTerminal({ write, isTerminal: () => isTerminal }, environment), data, messages };
}
