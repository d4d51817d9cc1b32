/**
 * Controls a command on Windows, which has no signals between processes: a command can only be terminated.
 * Stopping the command misses a process whose parent has already exited.
 * @module
 */
import { execFile } from "node:child_process";
import { win32 } from "node:path";
import type { Supervisor } from "./supervisor.ts";

const TASKKILL_TIMEOUT_MS = 10_000;

/** Runs a program, and resolves to whether it succeeded. */
export type Execute = (file: string, args: readonly string[]) => Promise<boolean>;

const execute: Execute = (file, args) =>
  new Promise((resolve) => {
    execFile(file, args, { windowsHide: true, timeout: TASKKILL_TIMEOUT_MS }, (error) => resolve(error === null));
  });

export class WindowsSupervisor implements Supervisor {
  readonly #pid: number;
  readonly #refused: () => void;
  readonly #execute: Execute;
  #stopping: Promise<void> | undefined;
  #hasExited = false;

  constructor(pid: number, refused: () => void, run: Execute = execute) {
    this.#pid = pid;
    this.#refused = refused;
    this.#execute = run;
  }

  pass(name: NodeJS.Signals): void {
    // The console delivers Ctrl-C and Ctrl-Break to the command itself.
    if (name !== "SIGINT" && name !== "SIGBREAK") this.stop();
  }

  stop(): void {
    // After the command has exited, its process id may belong to another process.
    if (!this.#hasExited) this.#stopping ??= this.#killTree();
  }

  async exited(): Promise<void> {
    this.#hasExited = true;
    await this.#stopping;
  }

  /** `taskkill` finds descendants through the command, so the command must not be terminated before it. */
  async #killTree(): Promise<void> {
    // Windows would look for a bare name in the working directory first.
    const taskkill = win32.join(process.env["SystemRoot"] ?? "C:\\Windows", "System32", "taskkill.exe");
    if ((await this.#execute(taskkill, ["/pid", String(this.#pid), "/T", "/F"])) || this.#hasExited) return;
    try {
      process.kill(this.#pid, "SIGKILL");
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "EPERM") this.#refused();
    }
  }
}
