// What a process uses, from /proc (Linux).
import { readdirSync, readFileSync } from "node:fs";

const MS_PER_CLOCK_TICK = 10;

export function cpuMs(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]!.split(" ");
  return (Number(fields[11]) + Number(fields[12])) * MS_PER_CLOCK_TICK;
}

/** Unlike `cpuMs`, it is not rounded to clock ticks, but it leaves out threads that have ended. */
export function exactCpuMs(pid: number): number {
  return sumOverThreads(pid, "schedstat", /^(\d+)/) / 1e6;
}

/** How often a thread of the process has gone to sleep, and so had to be woken. */
export function wakeUps(pid: number): number {
  return sumOverThreads(pid, "status", /^voluntary_ctxt_switches:\s*(\d+)/m);
}

/** To files, sockets and pipes. */
export function writtenBytes(pid: number): number {
  return Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, "utf8"))![1]);
}

function sumOverThreads(pid: number, file: string, pattern: RegExp): number {
  let sum = 0;
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    try {
      sum += Number(pattern.exec(readFileSync(`/proc/${pid}/task/${thread}/${file}`, "utf8"))![1]);
    } catch (error) {
      if (!["ENOENT", "ESRCH"].includes((error as NodeJS.ErrnoException).code ?? "")) throw error;
    }
  }
  return sum;
}
