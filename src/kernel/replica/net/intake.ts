/**
 * Queues clients' commands, and passes them to the replication logic no faster than the cluster commits them. Without
 * this queue, a burst would delay the primary's heartbeats and the backups' acknowledgements. Overload would then cause
 * view changes. Keep-alives and reads do not wait here.
 * @module
 */
import type { ClientMessage } from "../../protocol/client-messages.ts";
import { FairQueue } from "../../rsm/reads/fair-queue.ts";

/** The estimated memory of a queued command, not counting its body. */
const COMMAND_BYTES = 256;

/**
 * Throttles commands while a snapshot is saved: after `burstBytes`, one byte of commands passes per this many snapshot
 * bytes. Until the snapshot is done, the log and old values stay in memory, and large commands would slow it down.
 */
const SNAPSHOT_BYTES_PER_BYTE = 16;

export interface IntakeOptions {
  /** Whether a snapshot is being saved, and the bytes of commands that need not wait for it. */
  readonly saving?: { readonly isUnderWay: () => boolean; readonly burstBytes: number };
  /** The most commands to pass on in one event-loop iteration. */
  readonly maxPerIteration: number;
  /** Commands wait while this many entries are appended and not executed. */
  readonly maxBacklog: number;
  /** The most memory that waiting commands may take. */
  readonly maxBytes: number;
  /** Returns the number of entries appended but not executed. It is 0 while commands are refused, so none waits. */
  readonly backlog: () => number;
  readonly accept: (command: Command) => void;
  /** Makes sure that `iterationEnded` is called. */
  readonly scheduleFlush: () => void;
  /** Calls back after the event loop has handled pending I/O. */
  readonly nextIteration: (callback: () => void) => void;
}

/** The end of a session waits here too, so that it does not overtake the session's commands. */
export type Ordered = Extract<ClientMessage, { type: "request" | "end" }>;

export interface Command {
  readonly type: "client";
  readonly client: number;
  readonly message: Ordered;
}

export class Intake {
  readonly #options: IntakeOptions;
  readonly #waiting: FairQueue<Command> = new FairQueue();
  #bytes = 0;
  #passedInIteration = 0;
  #isResuming = false;
  /** The command bytes passed during the current snapshot, minus its written bytes / `SNAPSHOT_BYTES_PER_BYTE`. */
  #aheadOfSnapshot = 0;

  constructor(options: IntakeOptions) {
    this.#options = options;
  }

  /** Passes the command on or queues it. Returns false, and drops the command, if the queue is full. */
  offer(client: number, message: Ordered): boolean {
    const command: Command = { type: "client", client, message };
    if (this.#waiting.size === 0 && this.#hasCapacity) {
      this.#pass(command);
      return true;
    }
    if (this.#waiting.size > 0 && this.#bytes + bytesOf(command) > this.#options.maxBytes) return false;
    this.#bytes += bytesOf(command);
    // Copy the body, because it is a view into its frame and would keep the whole frame in memory.
    this.#waiting.push(
      message.type === "request"
        ? { ...command, message: { ...message, body: new Uint8Array(message.body) } }
        : command,
    );
    this.#options.scheduleFlush();
    return true;
  }

  /** Drops the client's queued commands. The client sends them again on its next connection. */
  clientGone(client: number): void {
    for (const command of this.#waiting.remove(client)) this.#bytes -= bytesOf(command);
  }

  snapshotAdvanced(bytes: number): void {
    this.#aheadOfSnapshot -= bytes / SNAPSHOT_BYTES_PER_BYTE;
    if (this.#waiting.size > 0) this.#options.scheduleFlush();
  }

  iterationEnded(): void {
    if (this.#options.saving?.isUnderWay() !== true) this.#aheadOfSnapshot = 0;
    this.#passedInIteration = 0;
    if (this.#waiting.size === 0 || this.#isResuming || !this.#hasCapacity) return;
    this.#isResuming = true;
    this.#options.nextIteration(() => this.#resume());
  }

  #resume(): void {
    this.#isResuming = false;
    while (this.#waiting.size > 0 && this.#hasCapacity) {
      const command = this.#waiting.shift() as Command;
      this.#bytes -= bytesOf(command);
      this.#pass(command);
    }
    this.#options.scheduleFlush();
  }

  #pass(command: Command): void {
    this.#passedInIteration++;
    if (command.message.type === "request" && this.#options.saving?.isUnderWay() === true)
      this.#aheadOfSnapshot += command.message.body.length;
    this.#options.accept(command);
  }

  get #hasCapacity(): boolean {
    const { maxPerIteration, maxBacklog, backlog, saving } = this.#options;
    if (saving !== undefined && this.#aheadOfSnapshot > saving.burstBytes) return false;
    return this.#passedInIteration < maxPerIteration && backlog() < maxBacklog;
  }
}

function bytesOf({ message }: Command): number {
  return COMMAND_BYTES + (message.type === "request" ? message.body.length : 0);
}
