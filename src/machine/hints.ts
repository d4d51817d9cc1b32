/**
 * Lets a built-in command say that its commit is not urgent, so that it can share a sync with the next command.
 * @module
 */
import type { Command, CommandContext } from "./definition.ts";

/**
 * Adds a hint to a command. The primary asks it when the command arrives, with input that no schema has checked yet.
 * The answer affects only timing, so it may change without a new machine version.
 */
export function withCanWait<State, Input, Output, Parsed>(
  command: Command<State, Input, Output, Parsed>,
  canWait: (state: State, input: unknown) => boolean,
): Command<State, Input, Output, Parsed> {
  const run = (state: State, input: Parsed, ctx: CommandContext): Output => command(state, input, ctx);
  return Object.freeze(Object.assign(run, command, { canWait }));
}
