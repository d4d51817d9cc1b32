// Campaigns run on whichever runtime is fastest: what they find must not depend on it.
import { type ChildProcess, type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { CAN_LIST_PROCESSES } from "../../gate/process.ts";
import { NODE, needing, POSIX } from "../../harness/needs.ts";
import { until } from "../../harness/until.ts";
import { within } from "../../harness/within.ts";
import { findRuntime, type RuntimeName } from "../../runtimes.ts";
import type { Patch } from "./mutants/patch.ts";
import { runMutants } from "./mutants/run.ts";
import { MUTANTS } from "./mutants/table.ts";
import { overrideArguments } from "./options.ts";
import { runsFrom, WorkerHangs, WorkerProgram } from "./workers.ts";

const SIM = fileURLToPath(new URL("./sim.ts", import.meta.url));
const SPINNING = eachSeedDoes("for (;;) await null;");

function eachSeedDoes(code: string): readonly Patch[] {
  const find = "const cluster = new SimCluster(seed, plan, parts, tracing);";
  return [{ file: "src/testing/simulator/simulation.ts", find, replace: `${find} ${code}` }];
}

/** Node asks for all: three answers to the same question would only cost time. */
function present(): RuntimeName[] {
  if ("bun" in process.versions || "deno" in process.versions) return [];
  return (["node", "bun", "deno"] as const).filter((name) => findRuntime(name) !== undefined);
}

needing(test, NODE)("a campaign comes to the same on the workers of every runtime", async () => {
  const totals = await Promise.all(
    present().map(async (runtime) => {
      const program = await WorkerProgram.build({ runtime });
      const told: number[] = [];
      try {
        const totals = await program.run(runsFrom(1, 2, { nodes: 3, calls: 40 }), { done: (seed) => told.push(seed) });
        assert.equal(told, [1, 2], "it tells how far it is");
        return totals;
      } finally {
        program.remove();
      }
    }),
  );
  for (const other of totals) assert.equal(other, totals[0]);
  for (const { seeds, calls } of totals) assert.ok(seeds === 2 && calls > 0);
});

needing(test, NODE)("a seed that spins is ended, and named", async () => {
  for (const runtime of present().slice(0, 1)) {
    const program = await WorkerProgram.build({ runtime, limitMs: 1000, patches: SPINNING });
    const error = await program.run(runsFrom(7, 3, {})).catch((reason: unknown) => reason);
    program.remove();
    assert.ok(error instanceof WorkerHangs && error.seed === 7, String(error));
  }
});

needing(test, NODE)("a seed that ends its process is named, with what shows it again", async () => {
  for (const runtime of present()) {
    const patches = eachSeedDoes('if (seed === 2) void Promise.reject(new Error("planted"));');
    const program = await WorkerProgram.build({ runtime, patches });
    const error = await program.run(runsFrom(1, 3, { nodes: 3, calls: 20 })).catch((reason: unknown) => reason);
    program.remove();
    assert.match(String(error), "seed 2 ends its process (1); replay: npm run sim -- --seed=2 --trace", runtime);
    assert.match(String(error), "planted");
  }
});

needing(test, NODE)(
  "workers run each seed once, and begin none after one has failed unless they are to keep going",
  async () => {
    const file = "test/testing/simulator/campaign.ts";
    const find = "await simulateSeed(seed, plan, parts(plan), options.tracing)";
    const replace = "{ seed, counts: [], violation: seed % 10 === 0 ? { rule: 1 } : undefined }";
    for (const runtime of present().slice(0, 1)) {
      const program = await WorkerProgram.build({ runtime, patches: [{ file, find, replace }] });
      const told: number[] = [];
      const all = await program.run(runsFrom(1, 30, {}), {
        workers: 3,
        keepGoing: true,
        done: (seed) => told.push(seed),
      });
      const some = await program.run(runsFrom(1, 30, {}));
      program.remove();
      assert.equal([told.length, new Set(told).size, all.failures.length], [30, 30, 3]);
      assert.equal([some.seeds, some.failures.length], [10, 1]);
    }
  },
);

needing(test, NODE)("a mutant's recorded seed is tried first, and a search follows only a miss", async () => {
  const mutant = MUTANTS.find(({ name }) => name.includes("a write is acknowledged without a sync"))!;
  const trial = async (recorded, patches = mutant.patches) =>
    (await runMutants({ mutants: [{ ...mutant, name: "m", patches }], recorded, seeds: 100 })).trials[0];
  const { seed } = (await trial({})).verdict.failure;
  const hit = await trial({ m: seed });
  assert.equal([hit.verdict.kind, hit.seeds], ["caught", 1]);
  const missed = await trial({ m: 9 }, eachSeedDoes("if (seed === 2) process.exit(1);"));
  assert.equal([missed.verdict.kind, missed.seeds], ["broke", 3]);
});

needing(test, NODE)("a timeout catches no mutant, and ten timeouts end its search", async () => {
  const mutants = [{ name: "m", rules: [15], patches: SPINNING }];
  const outcome = async (seeds) => {
    const [trial] = (await runMutants({ mutants, seeds, limitMs: 100 })).trials;
    return [trial.verdict.kind, trial.seeds];
  };
  assert.equal(await outcome(2), ["survived", 2]);
  assert.equal(await outcome(100), ["broke", 10]);
});

test("a mutant that there is not is asked for by mistake", async () => {
  const none = await runMutants({ only: ["no such"] }).catch((error: unknown) => error);
  assert.instance(none, TypeError);
});

needing(
  test,
  NODE,
  POSIX,
)("a campaign that is interrupted says how far it has come, and leaves nothing", async () => {
  const folder = mkdtempSync(join(tmpdir(), "interrupted-"));
  const left = (): string[] => readdirSync(folder).filter((name) => name.startsWith("viewstamp-sim-"));
  const campaign = spawn(process.execPath, ["--conditions=viewstamp-source", SIM, "--seeds=1000000", "--workers=1"], {
    env: { ...process.env, TMPDIR: folder },
    stdio: ["ignore", "ignore", "pipe"],
  });
  let said = "";
  campaign.stderr.on("data", (chunk) => (said += String(chunk)));
  try {
    await until("its worker is built", () => left().some((name) => readdirSync(join(folder, name)).length > 0));
    campaign.kill("SIGINT");
    const [code] = await within("it ends", once(campaign, "close"));
    assert.is(code, 130);
    assert.match(said, /^\d+ of 1000000 seeds after/);
    assert.equal(left(), []);
  } finally {
    campaign.kill("SIGKILL");
    rmSync(folder, { recursive: true, force: true });
  }
});

/** One of these seeds fails soon, whatever the draw: no protocol bears disks that lie. */
function failingCampaign(...more: string[]): ChildProcessWithoutNullStreams {
  const overrides = overrideArguments({ nodes: 3, calls: 60, work: "calls", faults: ["lost fsync", "all lose power"] });
  const seeds = ["--seed=1", "--seeds=1000000", "--keep-going", "--workers=1"];
  return spawn(process.execPath, ["--conditions=viewstamp-source", SIM, ...seeds, ...overrides, ...more]);
}

needing(test, NODE)("what a campaign has found is known although it does not come to its end", async () => {
  const [unread, json] = [failingCampaign(), failingCampaign("--json")];
  try {
    unread.stdout.destroy();
    const ends = once(unread, "close");
    const [said] = await within("it says something", once(json.stderr, "data"));
    assert.match(String(said), /^FAILED rule .*\n {2}replay: /);
    assert.equal(await within("it ends", ends), [1, null]);
  } finally {
    for (const campaign of [unread, json]) campaign.kill();
  }
});

const watched = CAN_LIST_PROCESSES ? present() : [];

for (const runtime of watched) {
  test(`a worker on ${runtime} ends when its parent is killed, however much it has still to do`, () =>
    endsWithParent(campaignOn(runtime, []), (parent) => parent.kill("SIGKILL")));
}

for (const runtime of watched.slice(0, 1)) {
  test("a worker that spins ends with its parent", () =>
    endsWithParent(campaignOn(runtime, SPINNING), (parent) => parent.stdin?.end()));
}

async function endsWithParent(program: string, end: (parent: ChildProcess) => void): Promise<void> {
  const parent = spawn(process.execPath, ["--conditions=viewstamp-source", "--input-type=module", "-e", program], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  await within("the parent has started it", once(parent.stdout, "data"));
  const [worker] = workersOf(parent.pid!);
  assert.ok(worker !== undefined);
  try {
    await until("it is at work", () => Number(statOf(worker.pid)?.[11]) > 50);
    end(parent);
    await until("it ends", () => statOf(worker.pid) === undefined);
  } finally {
    parent.kill("SIGKILL");
    if (statOf(worker.pid) !== undefined) process.kill(worker.pid, "SIGKILL");
    rmSync(dirname(worker.file), { recursive: true, force: true });
  }
}

/** A program that has a worker run seeds for days, until its own input ends. */
function campaignOn(runtime: RuntimeName, patches: readonly Patch[]): string {
  return `
    import { runsFrom, WorkerProgram } from ${JSON.stringify(new URL("./workers.ts", import.meta.url).href)};
    const program = await WorkerProgram.build(${JSON.stringify({ runtime, patches })});
    void program.run(runsFrom(1, 1e6, { nodes: 3, calls: 20 }), { keepGoing: true });
    process.stdin.on("end", () => process.exit()).resume();
    console.log("it runs");
  `;
}

function workersOf(parent: number): { readonly pid: number; readonly file: string }[] {
  return readdirSync("/proc")
    .filter((name) => statOf(Number(name))?.[1] === String(parent))
    .map((name) => {
      const words = readFileSync(`/proc/${name}/cmdline`, "utf8").split("\0");
      return { pid: Number(name), file: words.find((word) => word.endsWith("worker.mjs")) ?? "" };
    })
    .filter(({ file }) => file !== "");
}

/** The fields of `/proc/PID/stat` from the third on, of a process that has not ended. */
function statOf(pid: number): readonly string[] | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
    const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
    return fields[0] === "Z" || fields[0] === "X" ? undefined : fields;
  } catch {
    return undefined;
  }
}

test.run();
