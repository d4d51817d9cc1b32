/**
 * Controls a command and its descendants with signals, on Linux, macOS and other Unix systems.
 * @module
 */
import { isAnyRunning, otherGroupsAtTerminal, receivedKeyboardSignal, treeOf } from "./process-tree.ts";
import type { Supervisor } from "./supervisor.ts";

export interface SupervisedProcess {
  readonly pid: number;
  /** Whether the command leads its own process group. Otherwise it is in the terminal's foreground group. */
  readonly detached: boolean;
  /** A string in the environment of the command and its descendants. */
  readonly marker: string;
  readonly graceMs: number;
  /** Called when a process cannot be signalled because it belongs to another user. */
  readonly refused: () => void;
}

const POLL_MS = 20;

/** How long to wait for processes to disappear after SIGKILL. */
const KILL_WAIT_MS = 1000;

type Timer = ReturnType<typeof setTimeout>;

export class PosixSupervisor implements Supervisor {
  readonly #child: SupervisedProcess;
  /** The processes and groups (negative) that were asked to end. They must be gone before the lock is released. */
  #ending: readonly number[] = [];
  /** The processes that have received an end signal, and must not get a second one. */
  readonly #signalled = new Set<number>();
  /** The signals that went to the command alone, each with the command's descendants at that time. */
  readonly #passed = new Map<NodeJS.Signals, readonly number[]>();
  #isTerminating = false;
  #hasExited = false;
  #hasGivenUp = false;
  #escalation: Timer | undefined;
  #halfway: Timer | undefined;
  #forgetting: Timer | undefined;

  constructor(child: SupervisedProcess) {
    this.#child = child;
  }

  pass(name: NodeJS.Signals): void {
    const { pid, detached, marker } = this.#child;
    if (name === "SIGTERM" || name === "SIGINT" || name === "SIGQUIT") this.#askToEnd(name);
    else if (!detached && (name === "SIGTSTP" || name === "SIGCONT")) {
      // The shell waits for this process to stop, and the command must not run while no keep-alive is sent.
      sendTo(treeOf([pid], undefined, marker), name);
      if (name === "SIGTSTP") sendTo([process.pid], "SIGSTOP");
    } else if (!this.#hasExited) {
      // A process group is still found after its leader has died. At a terminal the descendants may not be.
      this.#passed.set(name, detached || name === "SIGWINCH" ? [] : treeOf([pid], undefined, marker));
      sendTo([pid], name);
    }
  }

  stop(): void {
    this.#isTerminating = true;
    clearTimeout(this.#forgetting);
    clearTimeout(this.#escalation);
    this.#sendToAll("SIGTERM");
    this.#escalation = setTimeout(() => this.#kill(), this.#child.graceMs);
    // A shell with a trap waits for its foreground job, which `timeout` has moved to another group.
    this.#halfway ??= setTimeout(() => this.#tellTheRest(), this.#child.graceMs / 2);
  }

  async exited(signal: NodeJS.Signals | null): Promise<void> {
    this.#hasExited = true;
    clearTimeout(this.#halfway);
    clearTimeout(this.#forgetting);
    // A shell that dies of a signal that we passed on would leave its children running without the lock.
    const orphans = signal === null ? undefined : this.#passed.get(signal);
    if (orphans !== undefined) this.#findTree(orphans);
    if (this.#ending.length > 0) {
      this.#escalation ??= setTimeout(() => this.#kill(), this.#child.graceMs);
      if (!this.#child.detached) this.#findTree();
      this.#tellTheRest();
    }
    while (!this.#hasGivenUp && sendTo(this.#ending, 0) !== "gone" && isAnyRunning(this.#ending) !== false)
      await new Promise((resume) => setTimeout(resume, POLL_MS));
    clearTimeout(this.#escalation);
    clearTimeout(this.#halfway);
    clearTimeout(this.#forgetting);
  }

  /** Background jobs ignore Ctrl-C, and a process in its own group gets only what the command passed on. */
  #tellTheRest(): void {
    const unaware = this.#ending.filter((pid) => !this.#signalled.has(pid));
    for (const pid of unaware) this.#signalled.add(pid);
    sendTo(unaware, "SIGTERM");
  }

  #askToEnd(name: NodeJS.Signals): void {
    if (name === "SIGTERM" || this.#child.detached) this.#sendToAll(name);
    else this.#noteKeyPress(name);
    this.#isTerminating ||= name === "SIGTERM";
    clearTimeout(this.#forgetting);
    if (this.#isTerminating || this.#hasExited) return;
    // A command may survive SIGINT or SIGQUIT. Then the list goes stale, because the system reuses process ids.
    this.#forgetting = setTimeout(() => {
      this.#ending = [];
      this.#signalled.clear();
    }, this.#child.graceMs);
  }

  /** The terminal has already sent the signal to its foreground group, but not to a command that left that group. */
  #noteKeyPress(name: NodeJS.Signals): void {
    this.#findTree();
    const own = this.#child.pid;
    const groups = otherGroupsAtTerminal(this.#ending);
    const leadsGroup = groups.get(own) === own;
    if (leadsGroup) sendTo([own], name);
    for (const pid of this.#ending)
      if (receivedKeyboardSignal(pid, name) || (leadsGroup && groups.get(pid) === own)) this.#signalled.add(pid);
  }

  #findTree(known: readonly number[] = []): void {
    const { pid, detached, marker } = this.#child;
    this.#ending = treeOf([pid, ...this.#ending, ...known], detached ? pid : undefined, marker);
  }

  #sendToAll(name: NodeJS.Signals): void {
    this.#findTree();
    const { pid, detached, refused } = this.#child;
    // A wrapper that makes its own group forwards signals to it, so signalling that group too would deliver them twice.
    const targets = !detached || name === "SIGKILL" ? this.#ending : [-pid];
    for (const target of targets) this.#signalled.add(target);
    if (sendTo(targets, name) === "refused") refused();
  }

  #kill(): void {
    this.#sendToAll("SIGKILL");
    this.#escalation = setTimeout(() => {
      this.#hasGivenUp = true;
    }, KILL_WAIT_MS);
  }
}

/** Signals processes and groups (negative) by id, because Deno's `ChildProcess.kill` sends only the first signal. */
function sendTo(targets: readonly number[], name: NodeJS.Signals | 0): "sent" | "refused" | "gone" {
  const results = targets.map((pid) => {
    try {
      process.kill(pid, name);
      return "sent";
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === "EPERM" ? "refused" : "gone";
    }
  });
  if (results.includes("refused")) return "refused";
  return results.includes("sent") ? "sent" : "gone";
}
