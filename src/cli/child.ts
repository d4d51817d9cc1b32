/**
 * Runs the command of `lock NAME -- COMMAND` and `elect NAME -- COMMAND`: its streams are ours, signals are passed on, and it can be stopped.
 * @module
 */
import { type ChildProcess, type SpawnOptions, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { constants } from "node:os";
import { exitCode } from "./exit-codes.ts";
import { groupsBeside, heedsKey, isAnyRunning, treeOf } from "./process-tree.ts";

export interface ChildOutcome {
  /** As a shell would say it: 128 + N for signal N, 126 and 127 if it did not start. */
  readonly code: number;
  /** Why it did not start; empty if it did. */
  readonly trouble: string;
}

export interface ChildOptions {
  readonly env: Readonly<Record<string, string>>;
  /** Aborted, the command gets SIGTERM, and SIGKILL after `graceMs` if it is still there; so does what it has started. */
  readonly signal: AbortSignal;
  readonly graceMs: number;
  /** Takes a line for people. */
  readonly tell: (line: string) => void;
}

/** So often it is looked whether anything is left of a command that was stopped. */
const LOOK_MS = 20;

/** What was sent SIGKILL needs the processor once more to die. */
const DYING_MS = 1000;

/**
 * Resolves when the command has ended, and if it was stopped, or asked to end by a signal that was passed on, when all has
 * that it had started; never rejects.
 */
export function runChild(
  command: readonly string[],
  { env, signal, graceMs, tell }: ChildOptions,
): Promise<ChildOutcome> {
  return new Promise((resolve) => {
    const detached = hasOwnGroup();
    const mark: string = randomUUID();
    // One such command may run another.
    const marks = { VIEWSTAMP_RUN: `${process.env["VIEWSTAMP_RUN"] ?? ""} ${mark}`.trim() };
    const child = start(command, { stdio: "inherit", env: { ...process.env, ...env, ...marks }, detached });
    if (child instanceof Error) return resolve(notStarted(child));
    const group = detached ? child.pid : undefined;
    /** Who was asked to end, by us or by a person. */
    let asked: readonly number[] = [];
    /** Who has heard that, and need not hear it twice. */
    const heard = new Set<number>();
    let isTerminated = false;
    let next: ReturnType<typeof setTimeout> | undefined;
    let forgetting: ReturnType<typeof setTimeout> | undefined;
    let isWaitedFor = true;
    let isTold = false;
    const note = (): void => {
      asked = treeOf([child.pid ?? 0, ...asked], group, mark);
    };
    const sendToAll = (name: NodeJS.Signals): void => {
      note();
      // Who makes a group passes on what it hears, as `timeout` does: twice is more than a program may be meant to hear.
      const first = group === undefined || name === "SIGKILL" ? asked : [-group];
      for (const pid of first) heard.add(pid);
      if (sendTo(first, name) !== "refused" || isTold) return;
      isTold = true;
      tell(`viewstamp: cannot stop ${command[0]}: it, or what it has started, runs as another user`);
    };
    const giveUp = (): void => {
      isWaitedFor = false;
    };
    const kill = (): void => {
      sendToAll("SIGKILL");
      next = setTimeout(giveUp, DYING_MS);
    };
    const stop = (): void => {
      clearTimeout(forgetting);
      clearTimeout(next);
      sendToAll("SIGTERM");
      next = setTimeout(kill, graceMs);
    };
    // Who works on after one of these has not ended by it, and a system gives numbers of processes that are gone to others. After
    // SIGTERM all are waited for, however long it takes: the lock is given back when they have ended.
    const forget = (): void => {
      asked = [];
    };
    const stopPassing = passSignalsOn(child, (name) => {
      // A person's Ctrl-C reaches the whole foreground group: a command that has no group of its own has got it already.
      if (!detached && fromTerminal.includes(name)) {
        note();
        // A command that has made a group of its own, as `timeout` does, has not, and passes on what it hears. What else has one
        // was given it by the command, so that a key does not reach it.
        const { pid: own = 0 } = child;
        const groups = groupsBeside(asked);
        const passesOn = groups.get(own) === own;
        if (passesOn) sendTo([own], name);
        for (const pid of asked) if (heedsKey(pid, name) || (passesOn && groups.get(pid) === own)) heard.add(pid);
      } else sendToAll(name);
      isTerminated ||= name === "SIGTERM";
      clearTimeout(forgetting);
      if (!signal.aborted && !isTerminated && fromTerminal.includes(name)) forgetting = setTimeout(forget, graceMs);
    });
    const end = (outcome: ChildOutcome): void => {
      clearTimeout(next);
      stopPassing();
      signal.removeEventListener("abort", stop);
      resolve(outcome);
    };
    child.on("error", (error: NodeJS.ErrnoException) => end(notStarted(error)));
    child.on("exit", (code, name) => {
      clearTimeout(forgetting);
      const outcome = { code: code ?? signalCode(name), trouble: "" };
      if (asked.length > 0) {
        next ??= setTimeout(kill, graceMs);
        // What made its own group has heard nothing yet if the command did not pass it on; nor what heeds no Ctrl-C, as whatever a
        // script has put into the background.
        if (!detached) note();
        const others = asked.filter((pid) => !heard.has(pid));
        sendTo(others, "SIGTERM");
      }
      const isOver = (): boolean => !isWaitedFor || sendTo(asked, 0) === "gone" || isAnyRunning(asked) === false;
      const look = (): unknown => (isOver() ? end(outcome) : setTimeout(look, LOOK_MS));
      look();
    });
    if (child.pid === undefined) return;
    if (signal.aborted) stop();
    else signal.addEventListener("abort", stop);
  });
}

/** Some errors are thrown and others come as an event, differently from system to system. */
function start([file = "", ...args]: readonly string[], options: SpawnOptions): ChildProcess | Error {
  try {
    return spawn(file, args, options);
  } catch (error) {
    return error as Error;
  }
}

/**
 * What the command starts is in one process group with it, and is stopped with it: a shell that is stopped leaves what it
 * runs behind. At a terminal all stay in the terminal's group, which is also where a person's Ctrl-C goes.
 */
function hasOwnGroup(): boolean {
  const { platform, stdin, stdout, stderr } = process;
  return platform !== "win32" && !stdin.isTTY && !stdout.isTTY && !stderr.isTTY;
}

/**
 * To processes or, negative, groups; whoever is gone hears nothing. By number and not by `ChildProcess.kill`, which on
 * Deno knows no signal after the first. `refused`: somebody is there who runs as another user.
 */
function sendTo(tree: readonly number[], name: NodeJS.Signals | 0): "heard" | "refused" | "gone" {
  const fates = tree.map((pid) => {
    try {
      process.kill(pid, name);
      return "heard";
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === "EPERM" ? "refused" : "gone";
    }
  });
  return fates.find((fate) => fate === "refused") ?? fates.find((fate) => fate === "heard") ?? "gone";
}

/** Those that ask a program to end, or say that its terminal is gone, as far as this system has them. */
export const endSignals: readonly NodeJS.Signals[] = (["SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP"] as const).filter(
  (name) => name in constants.signals,
);

/** A person at a terminal sends them to all that runs there. */
const fromTerminal: readonly NodeJS.Signals[] = ["SIGINT", "SIGQUIT"];

/**
 * A supervisor's signal reaches only us. What asks a command to end asks all that it has started; SIGHUP is the command's own to
 * understand.
 */
function passSignalsOn({ pid }: ChildProcess, sendToAll: (name: NodeJS.Signals) => void): () => void {
  const pass = (name: NodeJS.Signals): void => {
    if (pid === undefined) return;
    if (name === "SIGHUP") sendTo([pid], name);
    else sendToAll(name);
  };
  const handlers = endSignals.map((name) => [name, () => pass(name)] as const);
  for (const [name, handler] of handlers) process.on(name, handler);
  return () => {
    for (const [name, handler] of handlers) process.off(name, handler);
  };
}

/** As a shell says it; an empty name is refused as an argument. */
function notStarted({ code, message }: NodeJS.ErrnoException): ChildOutcome {
  const isNowhere = code === "ENOENT" || code === "ERR_INVALID_ARG_VALUE";
  return { code: isNowhere ? exitCode.commandNotFound : exitCode.notExecutable, trouble: message };
}

/** As a shell gives the exit code of what a signal ended. */
export function signalCode(name: NodeJS.Signals | null): number {
  return 128 + (name === null ? 0 : (constants.signals[name] ?? 0));
}
