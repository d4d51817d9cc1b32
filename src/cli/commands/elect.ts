/**
 * `viewstamp elect NAME -- COMMAND`: runs a command while this process leads, and again after each loss.
 * @module
 */
import type { Election, Leadership } from "../../entry/locks.ts";
import type { Arguments } from "../arguments.ts";
import { runChild } from "../child/run.ts";
import type { Command } from "../command.ts";
import { clientOptions } from "../connection.ts";
import {
  type CommandTimes,
  clientLimitOf,
  closing,
  connectAsHolder,
  holderOptions,
  lockDelayOf,
  lossText,
  type Stop,
  signalDetails,
  stopOf,
  timesOf,
  timeUpText,
  waitOf,
} from "../lock-options.ts";
import { reportLongWait } from "../lock-wait.ts";
import type { Terminal } from "../output/terminal.ts";
import { onEndSignal, signalCode } from "../signals.ts";

export const elect: Command = {
  name: "elect",
  summary: "Run a command while this process is the elected leader",
  positionals: ["NAME"],
  takesCommand: true,
  options: clientOptions({
    "timeout-ms": {
      type: "string",
      value: "MS",
      help: "wait at most MS for the first connection, then exit with 3 (default 30000); the election has no limit",
    },
    ...holderOptions,
  }),
  details: [
    "The command receives the election's name in VIEWSTAMP_ELECTION and its term, a fencing token, in VIEWSTAMP_TERM.",
    "If leadership is lost or --max-hold-ms expires, the command gets SIGTERM, then SIGKILL. Once it has ended, " +
      "viewstamp stands for election again. If the command ends by itself, viewstamp resigns and exits with its code.",
    ...signalDetails,
  ],
  run,
};

async function run(args: Arguments, terminal: Terminal): Promise<number> {
  const times = timesOf(args);
  const lockDelayMs = lockDelayOf(args, times);
  const locks = await connectAsHolder(args, args.has("timeout-ms") ? waitOf(args, "timeout-ms") : undefined);
  return closing(locks, () => {
    const [name] = args.positionals as [string];
    const stand = (): Candidacy => ({
      election: locks.elect(name, { lockDelayMs, ...clientLimitOf(times) }),
      elected: reportLongWait(locks, [name], terminal),
    });
    return lead(stand, args.command, times, terminal);
  });
}

interface Candidacy {
  readonly election: Election;
  /** Cancels the message about the current leader. */
  readonly elected: () => void;
}

async function firstTermOf(election: Election): Promise<Leadership | undefined> {
  for await (const leadership of election) return leadership;
  return undefined;
}

/**
 * Each term has its own candidacy. A continuing one could win again while the previous term's command is still exiting.
 */
async function lead(
  stand: () => Candidacy,
  command: readonly string[],
  { maxHoldMs, ...graces }: CommandTimes,
  terminal: Terminal,
): Promise<number> {
  let { election, elected } = stand();
  let isRunning = false;
  let stop: Stop | undefined;
  let ended: NodeJS.Signals | null = null;
  const stopWatching = onEndSignal((signal) => {
    // A running command receives the signal itself, and may handle any signal but SIGTERM without exiting. If the
    // command is already being stopped, the signal also ends the election.
    if (isRunning && signal !== "SIGTERM" && stop?.signal.aborted !== true) return;
    ended = signal;
    if (!isRunning) void election.close();
  });
  try {
    for (;;) {
      const leadership = await firstTermOf(election);
      if (leadership === undefined) return signalCode(ended);
      const { term, signal } = leadership;
      isRunning = true;
      elected();
      signal.addEventListener("abort", () => void election.close());
      terminal.message(`viewstamp: elected as the leader of "${election.name}", term ${term}`);
      const env = { VIEWSTAMP_ELECTION: election.name, VIEWSTAMP_TERM: String(term) };
      stop = stopOf(signal, maxHoldMs);
      const outcome = await runChild(command, { env, signal: stop.signal, ...graces, print: terminal.message });
      stop.release();
      isRunning = false;
      if (outcome.startError !== "") terminal.message(`viewstamp: cannot run ${command[0]}: ${outcome.startError}`);
      if (outcome.startError !== "" || !(signal.aborted || stop.isTimeUp)) return outcome.code;
      const what = `the leadership of "${election.name}"`;
      terminal.message(signal.aborted ? lossText(what, signal) : timeUpText(what));
      if (ended !== null) return signalCode(ended);
      void election.close();
      ({ election, elected } = stand());
    }
  } finally {
    elected();
    stopWatching();
  }
}
