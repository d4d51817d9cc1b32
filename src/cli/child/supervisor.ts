/**
 * What `runChild` needs from the operating system to control a command and the processes that it starts.
 * @module
 */

export interface Supervisor {
  /** This process has received a signal. */
  pass(name: NodeJS.Signals): void;
  /** Ends the command and everything that it started. */
  stop(): void;
  /** The command has exited. Resolves once the processes that must end with it are gone too. */
  exited(signal: NodeJS.Signals | null): Promise<void>;
}
