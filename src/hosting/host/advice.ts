/**
 * Warnings about the tools around a process: a bundler that costs the node its thread, and a hot reload that leaves old
 * code running.
 * @module
 */
import { statSync } from "node:fs";
import process from "node:process";
import { fileURLToPath } from "node:url";
import type { AnyMachine } from "../../kernel/machine/definitions/definition.ts";
import type { ReplicaEvent } from "../../kernel/replica/contract.ts";
import { unlessThrown } from "../../kernel/util/unless-thrown.ts";
import type { App, AppHooks } from "../../services/app/app.ts";
import { processWide } from "./process-wide.ts";

type Observer = (event: ReplicaEvent) => void;
type Topic = "thread" | "workers" | "machines";

/** What a call of `open` was given. */
export interface Opening {
  /** The directory, or else the cluster's addresses. */
  readonly target: string;
  readonly machines: readonly AnyMachine[];
  readonly modules: readonly string[];
  readonly observer: Observer;
}

interface Handle extends Opening {
  readonly modifiedAt: string;
  readonly workers: Set<{ readonly queue: string; readonly code: string }>;
}

interface ProcessState {
  readonly said: Set<Topic>;
  /** Those that have not begun to close, oldest first. */
  readonly handles: Set<Handle>;
}

export const BUNDLED = "viewstamp is bundled";
const RELOAD_REMEDY =
  "Pass replace: true to open, which closes the old handle first. With Next.js, follow its recipe instead";

export function announceMainThread(reason: string, observer: Observer): void {
  const remedy =
    reason === BUNDLED
      ? "Mark viewstamp as external in the bundler"
      : "Check that the process may start workers, and that machinesUrl names a module that loads without a bundler";
  const effect = "the node runs in the main thread, where code that blocks also blocks the node";
  sayOnce("thread", observer, `${effect}, because ${reason}. ${remedy}`);
}

export interface ReloadWatch extends AppHooks {
  opened(role: App["role"]): void;
}

/** Only warns, because a program may mean to have two handles, or two workers on a queue. */
export function watchReloads(opening: Opening): ReloadWatch {
  const { handles } = processState();
  const { target, machines, modules, observer } = opening;
  const handle: Handle = { ...opening, modifiedAt: modules.map(modifiedAt).join(), workers: new Set() };
  const onTarget = (): Handle[] => [...handles].filter((one) => one.target === target);
  return {
    opened(role) {
      const [first = handle] = onTarget();
      // A production build may hold a copy of one module for each route.
      const isCopy = (one: AnyMachine): boolean =>
        !first.machines.includes(one) && process.env["NODE_ENV"] !== "production";
      if (role === "node" && (machines.some(isCopy) || first.modifiedAt !== handle.modifiedAt)) {
        const text =
          `your machines were loaded again, but the node in ${target} still runs the code that it started with, and ` +
          `ignores edits. ${RELOAD_REMEDY}`;
        sayOnce("machines", observer, text);
      }
      handles.add(handle);
    },
    onWork(queue, handler) {
      const added = { queue, code: String(handler) };
      const workersOf = (one: Handle) => [...one.workers].filter((old) => old.queue === queue);
      if (onTarget().some((one) => one !== handle && workersOf(one).length > 0)) {
        const text =
          `an earlier worker in this process still takes jobs of ${JSON.stringify(queue)}. After a hot reload, it runs ` +
          `the old code. ${RELOAD_REMEDY}`;
        sayOnce("workers", observer, text);
      } else if (workersOf(handle).some(({ code }) => code !== added.code)) {
        const text =
          `an earlier worker of this handle, with another handler, still takes jobs of ${JSON.stringify(queue)}, and ` +
          "each job goes to only one of them. Give each handler its own queue, or close the earlier worker first";
        sayOnce("workers", observer, text, "jobs.md");
      }
      handle.workers.add(added);
      return () => handle.workers.delete(added);
    },
    onClose: () => handles.delete(handle),
  };
}

/** `undefined` for a module that is no readable file. */
function modifiedAt(url: string): number | undefined {
  return unlessThrown(() => statSync(fileURLToPath(url)).mtimeMs);
}

function sayOnce(topic: Topic, observer: Observer, text: string, guide: string = "application.md"): void {
  const { said } = processState();
  if (said.has(topic)) return;
  said.add(topic);
  observer({ event: "warning", text: `${text} (docs/guides/${guide})` });
}

function processState(): ProcessState {
  return processWide("advice", () => ({ said: new Set(), handles: new Set() }));
}
