// Loaded before a program. At the exit it writes the CPU time of all threads into the program's folder.
import { writeFileSync } from "node:fs";
import { isMainThread } from "node:worker_threads";

if (isMainThread)
  process.on("exit", () => {
    const { user, system } = process.cpuUsage();
    writeFileSync("cpu-ms", `${(user + system) / 1000}`);
  });
