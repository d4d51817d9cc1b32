/**
 * `npm start`: six clients compete for locks on three nodes while the primary crashes and restarts. The exit code is 0
 * if every check passed.
 * @module
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { connectLocks } from "viewstamp/locks";
import { Fight } from "./fight.ts";
import { cliCommand, freePorts, runtimes } from "./host.ts";
import { LockCluster } from "./lock-cluster.ts";
import type { TesterReport } from "./lock-tester.ts";
import { gray, green, Narrator, red } from "./narrator.ts";

const { values: options } = parseArgs({ options: { keep: { type: "boolean", default: false } } });
const narrator = new Narrator();
const folder = mkdtempSync(join(tmpdir(), "viewstamp-lock-cluster-"));
const cluster = new LockCluster(folder, await freePorts(3), runtimes());
const interrupted = new Promise<"interrupted">((resolve) => {
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => resolve("interrupted"));
});

async function show(): Promise<boolean> {
  introduce();
  const report = await story();
  const equal = await cluster.replicasAgree();
  return verdict(report, equal);
}

function introduce(): void {
  narrator.say("Six clients compete for locks on a three-node cluster while its primary crashes.");
  narrator.step("Start the cluster");
  for (const { id, runtime, place } of cluster.replicas) {
    narrator.tell(`node ${id} starts on ${`${runtime.name} ${runtime.version}`.padEnd(14)} ${gray(place.url)}`);
  }
}

async function story(): Promise<TesterReport> {
  cluster.onFact((_, fact) => narrator.hear(fact));
  const primary = await cluster.start();
  narrator.tell(green("the cluster is up"));

  narrator.step("Pass a lock between clients");
  const fight = new Fight(narrator, (client) => connectLocks({ cluster: cluster.urls, owner: `client ${client}` }));
  const [first, second] = await fight.handOver();
  if (first !== undefined && second !== undefined) {
    narrator.tell(`${first.holder} holds lock ${first.name} with fencing token ${first.token}`);
    narrator.tell(`the lock passes to ${second.holder} with the higher token ${second.token}`);
  }
  await fight.next(80);

  narrator.step("Kill the primary");
  narrator.tell(red(`node ${primary} is killed with SIGKILL`));
  const killedAt = performance.now();
  await cluster.kill(primary);
  const successor = await cluster.nextPrimary();
  await fight.next(1);
  const gapMs = Math.round(performance.now() - killedAt);
  narrator.tell(green(`node ${successor} has taken over; locks are granted again ${gapMs} ms after the crash`));
  await fight.next(80);

  narrator.step("Bring the node back");
  narrator.tell(`node ${primary} restarts from its data directory`);
  await cluster.restart(primary);
  narrator.tell(green(`node ${primary} has caught up and is a member again`));
  await fight.next(80);
  return fight.end();
}

function verdict({ ok, failures, grants, longestGapMs, longestWaitMs }: TesterReport, equal: boolean): boolean {
  const line = (good: boolean, text: string): void => narrator.say(`  ${good ? green("ok  ") : red("FAIL")}  ${text}`);
  narrator.step("Check the result");
  line(ok, `${grants} grants: no lock had two holders or was lost, and its tokens always increased`);
  for (const failure of failures) narrator.say(`        ${red(failure)}`);
  line(equal, "all three nodes have the same state");
  narrator.say(`        longest time that a lock was free while a client waited: ${Math.round(longestGapMs)} ms`);
  narrator.say(`        longest wait for a lock: ${Math.round(longestWaitMs)} ms\n`);
  return ok && equal;
}

async function keep(): Promise<void> {
  const program = cliCommand;
  const where = `--cluster ${cluster.urls.join(",")}`;
  narrator.say("The cluster stays up. In another terminal, in this folder:\n");
  narrator.say(`  ${program} status ${where}`);
  narrator.say(`  ${program} put color green ${where}`);
  narrator.say(`  ${program} get color ${where}`);
  narrator.say(`  ${program} lock door ${where} -- sh -c 'echo "token $VIEWSTAMP_TOKEN"; sleep 5'\n`);
  narrator.say(
    "Try killing a node and running status again. Press Ctrl-C here to stop the cluster and delete its data.\n",
  );
  for (const { id, pid } of cluster.replicas) narrator.say(`  ${gray(`node ${id} is process ${pid}`)}`);
  await interrupted;
}

async function main(): Promise<number> {
  try {
    const outcome = await Promise.race([show(), interrupted]);
    if (outcome === "interrupted") return 130;
    if (options.keep) await keep();
    return outcome ? 0 : 1;
  } catch (error) {
    narrator.say(`\n${red(error instanceof Error ? error.message : String(error))}`);
    return 1;
  } finally {
    await cluster.stop();
    rmSync(folder, { recursive: true, force: true });
  }
}

process.exit(await main());
