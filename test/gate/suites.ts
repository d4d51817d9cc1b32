// Which suites a level runs, and on which runtimes. A file's name and folder decide.
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type Runtime, root } from "../runtimes.ts";
import type { Job } from "./queue.ts";

export type Level = "short" | "all" | "release" | "full";

const words = (text: string) => text.split(/\s+/);

/** The folders of plain `npm test`, without their subfolders. */
export const CENTRAL: readonly string[] = words(`kernel kernel/client kernel/config kernel/paxos kernel/protocol
  kernel/replica kernel/rsm kernel/storage kernel/util scenarios services/locks/client services/locks/machine`);

/** A real node with its directory and its port, which plain `npm test` runs on each runtime. */
const FIRST_USE = "test/entry/first-use.test.ts";

/** Prefixes of the suites that depend on the runtime. `test:full` runs the others on Bun and Deno too. */
export const PORTABLE: readonly string[] = words(`adapters/socket.io-early-events. cli/export. cli/kv.
  compat/export. compat/stored-data.
  entry/environment. entry/first-use. hosting/host/dead-process. hosting/host/exit-on-stop.
  hosting/http/keys-calls-and-watches. kernel/machine/checks. kernel/machine/handler-rules. kernel/machine/kept-globals.
  kernel/machine/random-numbers. hosting/host/rejecting-schema.
  kernel/protocol/codec/values. kernel/storage/file/ kernel/util/crc32. services/edge/stored-answers.
  services/jobs/client. services/jobs/slots. services/jobs/stray-branch. services/jobs/worker. services/locks/cluster.
  services/locks/drop-in. transports/websocket`);

/** These test the repository and not the product, so one runtime is enough. */
const OWN_TOOLS = ["gate/", "house/", "package/", "state/"];

/** With it, Node strips and compiles each source once, and not at every start of a process or thread. */
const COMPILE_CACHE = process.env["NODE_COMPILE_CACHE"] ?? join(root, "node_modules/.cache/viewstamp/compiled");

/** Only a hang takes so long. */
const LIMIT_MINUTES = { ".test.ts": 30, ".release.ts": 30, ".full.ts": 240 };
type Ending = keyof typeof LIMIT_MINUTES;

const isIn = (prefixes: readonly string[], file: string) => prefixes.some((one) => file.startsWith(`test/${one}`));
const isApart = (file: string) => readFileSync(join(root, file), "utf8").startsWith("// Needs its own process");

/** As paths from the root of the checkout. */
export function filesOf(ending: Ending): string[] {
  return readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" })
    .map((file) => `test/${file.replaceAll("\\", "/")}`)
    .filter((file) => file.endsWith(ending) && !file.includes("/node_modules/"))
    .sort();
}

/** A job that runs these files, which have one ending, in one process. */
export function jobOf(runtime: Runtime, files: readonly string[]): Job {
  const [first] = files;
  return {
    name: first,
    suites: files.map((file) => `${runtime.name.padEnd(4)} ${file}`),
    command: [...runtime.command, files.length === 1 ? first : "test/gate/together.ts"],
    env: { VIEWSTAMP_SUITES: JSON.stringify(files), NODE_COMPILE_CACHE: COMPILE_CACHE },
    limitMs: 60_000 * LIMIT_MINUTES[/\.\w+\.ts$/.exec(first)[0]],
  };
}

/** The jobs for some `*.test.ts` files, the largest first. The first runtime takes every suite of the level. */
export function testJobs(level: Level, files: readonly string[], runtimes: readonly Runtime[]): Job[] {
  const isDue = (file: string, index: number) => {
    const isCentral = CENTRAL.includes(dirname(file).slice("test/".length));
    if (level === "short") return file === FIRST_USE || (index === 0 && isCentral);
    return index === 0 || (level === "full" ? !isIn(OWN_TOOLS, file) : isIn(PORTABLE, file));
  };
  // The suites of a folder share a process, except where the run is to show that each passes by itself.
  const processOf = (file: string) => (level === "full" || isApart(file) ? file : dirname(file));
  const sampled = (job: Job) => ({ ...job, env: { ...job.env, VIEWSTAMP_SAMPLE: level === "full" ? "0" : "1" } });
  return runtimes
    .flatMap((runtime, index) => {
      const due = files.filter((file) => isDue(file, index));
      return [...Map.groupBy(due, processOf).values()].map((members) => sampled(jobOf(runtime, members)));
    })
    .sort((a, b) => b.suites.length - a.suites.length);
}
