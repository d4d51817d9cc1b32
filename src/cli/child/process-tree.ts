/**
 * Finds the descendants of a process, as far as the operating system reveals them.
 * @module
 */
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { constants } from "node:os";
import { unlessThrown } from "../../kernel/util/unless-thrown.ts";

interface Row {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
}

/**
 * Returns `roots` and their descendants, with process groups as negative ids. The members of `group` are not listed
 * singly, because the group is signalled as a whole. On Linux, orphans are found by the session that `group`
 * leads, or else by `marker`, a string in their environment. An orphan that has started its own session is a daemon,
 * and is left out.
 */
export function treeOf(roots: readonly number[], group: number | undefined, marker: string): readonly number[] {
  const rows = running();
  const tree = new Set(roots);
  for (const row of rows)
    if (group === undefined ? hasMarker(row.pid, marker) : row.group === group || isInSession(row.pid, group))
      tree.add(row.pid);
  for (const root of tree) for (const { pid, parent } of rows) if (parent === root) tree.add(pid);
  if (group === undefined) return [...tree];
  const apart = rows.filter((row) => tree.has(row.pid) && row.group !== group);
  return [-group, ...apart.map(({ pid }) => pid)];
}

/**
 * Whether any of these processes and groups (negative ids) still runs; `undefined` if the system cannot list processes.
 */
export function isAnyRunning(tree: readonly number[]): boolean | undefined {
  const rows = running();
  return rows.length === 0 ? undefined : rows.some(({ pid, group }) => tree.includes(pid) || tree.includes(-group));
}

function isInSession(pid: number, leader: number): boolean {
  return unlessThrown(() => statOf(pid)[SESSION]) === `${leader}`;
}

/** Also `false` if the process has exited or belongs to another user, or this is not Linux. */
function hasMarker(pid: number, marker: string): boolean {
  const isHere = (): boolean => statOf(pid)[SESSION] === statOf(process.pid)[SESSION];
  return unlessThrown(() => isHere() && readFileSync(`/proc/${pid}/environ`, "latin1").includes(marker)) ?? false;
}

/** Whether a signal from the keyboard reached this process. A script's background jobs ignore such signals. */
export function receivedKeyboardSignal(pid: number, name: NodeJS.Signals): boolean {
  try {
    const [, ignored = "0"] = /^SigIgn:\s+([0-9a-f]+)$/m.exec(readFileSync(`/proc/${pid}/status`, "latin1")) ?? [];
    const isIgnored = (BigInt(`0x${ignored}`) >> BigInt(constants.signals[name] - 1)) % 2n === 1n;
    return !isIgnored && statOf(pid)[GROUP] === statOf(process.pid)[GROUP];
  } catch {
    return true;
  }
}

/**
 * Maps each process that shares our terminal, but not our process group, to its group. Keyboard signals do not reach
 * these processes.
 */
export function otherGroupsAtTerminal(pids: readonly number[]): ReadonlyMap<number, number> {
  const rows = running();
  const own = rows.find(({ pid }) => pid === process.pid)?.group;
  const apart = rows.filter(({ pid, group }) => group !== own && pids.includes(pid) && !hasOwnSession(pid));
  return new Map(apart.map(({ pid, group }) => [pid, group]));
}

/** Whether the process has its own session; `false` if the system does not reveal that. */
function hasOwnSession(pid: number): boolean {
  return unlessThrown(() => statOf(pid)[SESSION] !== statOf(process.pid)[SESSION]) ?? false;
}

/** Indexes into the result of `statOf`. */
const [GROUP, SESSION] = [3, 4];

/**
 * The fields of /proc/PID/stat after the name, which may contain any character: ")", state, parent, group, session, …
 */
function statOf(pid: number | string): readonly string[] {
  const stat = readFileSync(`/proc/${pid}/stat`, "latin1");
  return stat.slice(stat.lastIndexOf(")")).split(" ");
}

/** Lists the live processes. Zombies, which pile up in a container without an init, are left out. */
function running(): readonly Row[] {
  const found = fromProc() ?? spawnSync("ps", ["-A", "-o", "pid,ppid,pgid,state"], { encoding: "utf8" }).stdout ?? "";
  return [...found.matchAll(/^ *(\d+) +(\d+) +(\d+) +[^ZX\s]/gm)].map(([, ...numbers]) => {
    const [pid = 0, parent = 0, group = 0] = numbers.map(Number);
    return { pid, parent, group };
  });
}

/** Reads /proc directly, because small containers have no `ps`. */
function fromProc(): string | undefined {
  const pids = unlessThrown(() => readdirSync("/proc"))?.filter((name) => /^\d+$/.test(name)) ?? [];
  return pids.length === 0 ? undefined : pids.map(lineOf).join("\n");
}

/** Empty if the process has just exited. */
function lineOf(pid: string): string {
  const [, state, parent, group] = unlessThrown(() => statOf(pid)) ?? [];
  return state === undefined ? "" : `${pid} ${parent} ${group} ${state}`;
}
