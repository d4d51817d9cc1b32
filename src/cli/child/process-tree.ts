/**
 * What a process has started, as far as this system tells.
 * @module
 */
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { constants } from "node:os";

interface Row {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
}

/**
 * These processes and groups (negative), and all that descend from them; of `group`, which is signalled as a whole, no
 * single process. `mark`: something in the environment that all of them have been given; so those are found, too, whose parents
 * have ended (on Linux), but for such as have left the session: these are meant to stay.
 */
export function treeOf(roots: readonly number[], group: number | undefined, mark: string): readonly number[] {
  const rows = running();
  const tree = new Set(roots);
  for (const row of rows) if (row.group === group || (group === undefined && hasMark(row.pid, mark))) tree.add(row.pid);
  for (const root of tree) for (const { pid, parent } of rows) if (parent === root) tree.add(pid);
  if (group === undefined) return [...tree];
  const apart = rows.filter((row) => tree.has(row.pid) && row.group !== group);
  return [-group, ...apart.map(({ pid }) => pid)];
}

/** Whether any of these processes and groups (negative) still runs; `undefined` where this system does not tell. */
export function isAnyRunning(tree: readonly number[]): boolean | undefined {
  const rows = running();
  return rows.length === 0 ? undefined : rows.some(({ pid, group }) => tree.includes(pid) || tree.includes(-group));
}

function hasMark(pid: number, mark: string): boolean {
  try {
    const isHere = statOf(pid)[SESSION] === statOf(process.pid)[SESSION];
    return isHere && readFileSync(`/proc/${pid}/environ`, "latin1").includes(mark);
  } catch {
    // It has ended, is somebody else's, or this is no Linux.
    return false;
  }
}

/** Whether it has got a signal that a person has sent from the terminal, and does not ignore it, as what a script has in the background does. */
export function heedsKey(pid: number, name: NodeJS.Signals): boolean {
  try {
    const [, ignored = "0"] = /^SigIgn:\s+([0-9a-f]+)$/m.exec(readFileSync(`/proc/${pid}/status`, "latin1")) ?? [];
    const isIgnored = (BigInt(`0x${ignored}`) >> BigInt(constants.signals[name] - 1)) % 2n === 1n;
    return !isIgnored && statOf(pid)[GROUP] === statOf(process.pid)[GROUP];
  } catch {
    return true;
  }
}

/** Of those in another group than this process's, at the same terminal: that group. No key reaches them there. */
export function groupsBeside(pids: readonly number[]): ReadonlyMap<number, number> {
  const rows = running();
  const own = rows.find(({ pid }) => pid === process.pid)?.group;
  const apart = rows.filter(({ pid, group }) => group !== own && pids.includes(pid) && !hasLeft(pid));
  return new Map(apart.map(({ pid, group }) => [pid, group]));
}

/** Whether it has a session of its own; taken not to where this system does not tell. */
function hasLeft(pid: number): boolean {
  try {
    return statOf(pid)[SESSION] !== statOf(process.pid)[SESSION];
  } catch {
    return false;
  }
}

/** Places in what `statOf` gives. */
const [GROUP, SESSION] = [3, 4];

/** What Linux says of it after its name, which is in parentheses and may have any characters: ")", state, parent, group, session … */
function statOf(pid: number | string): readonly string[] {
  const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
  return stat.slice(stat.lastIndexOf(")")).split(" ");
}

/** Those that have ended and that nobody has asked about, as in containers without an init, do not count. */
function running(): readonly Row[] {
  const found = fromProc() ?? spawnSync("ps", ["-A", "-o", "pid,ppid,pgid,state"], { encoding: "utf8" }).stdout ?? "";
  return [...found.matchAll(/^ *(\d+) +(\d+) +(\d+) +[^ZX\s]/gm)].map(([, ...numbers]) => {
    const [pid = 0, parent = 0, group = 0] = numbers.map(Number);
    return { pid, parent, group };
  });
}

/** From Linux itself: small containers have no `ps`. */
function fromProc(): string | undefined {
  try {
    const pids = readdirSync("/proc").filter((name) => /^\d+$/.test(name));
    return pids.length === 0 ? undefined : pids.map(lineOf).join("\n");
  } catch {
    return undefined;
  }
}

function lineOf(pid: string): string {
  try {
    const [, state, parent, group] = statOf(pid);
    return `${pid} ${parent} ${group} ${state}`;
  } catch {
    // It has just ended.
    return "";
  }
}
