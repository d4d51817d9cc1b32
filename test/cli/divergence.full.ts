// Replicas that compute other results, as real processes.

import { join } from "node:path";
import { buildSync } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../mod.ts";
import { fileDisk } from "../../src/kernel/storage/file/disk.ts";
import { readResult } from "../../src/kernel/storage/result-file.ts";
import { runAsync } from "../../src/kernel/storage/steps.ts";
import type { ClusterReport } from "../../src/services/app/cluster-report.ts";
import { webSocket } from "../../transports/websocket.ts";
import { Child } from "../harness/child.ts";
import { bundleFolder, FOR_NODE } from "../harness/program.ts";
import { until } from "../harness/until.ts";
import { within } from "../harness/within.ts";
import { getRuntime, type RuntimeName, root } from "../runtimes.ts";
import { enlargeState } from "./large-state.ts";
import { savings } from "./savings-machine.ts";
import { cleanUp, folder, freeUrl, viewstamp } from "./support.ts";

const IDS = ["a", "b", "c"];
const running = new Map<string, Child>();

async function stopAll(signal: "SIGTERM" | "SIGKILL"): Promise<void> {
  const children = [...running.values()];
  running.clear();
  for (const child of children) child.signal(signal);
  await Promise.all(children.map(({ exited }) => exited));
}

test.after.each(() => stopAll("SIGKILL"));
test.after(cleanUp);

const BUILDS = { 1: buildOf(1), 2: buildOf(2), ownSnapshot: buildOf(1, true) };

/** A file for `--machine`. */
function buildOf(factor: number, hasOwnSnapshot = false): string {
  const outfile = join(bundleFolder(), "savings.mjs");
  const contents = `import { savings } from "./test/cli/savings-machine.ts"; export default savings(${factor}, ${hasOwnSnapshot});`;
  buildSync({ ...FOR_NODE, stdin: { contents, resolveDir: root }, outfile });
  return outfile;
}

async function cluster(name: string) {
  const urls = [await freeUrl(), await freeUrl(), await freeUrl()];
  const list = IDS.map((id, at) => `${id}=${urls[at]}`).join(",");
  const status = (...args: string[]) => viewstamp("status", "--cluster", list, ...args);
  return {
    status,
    urls,
    /** Kills every node once it has recorded the results so far. A clean stop would leave nothing to replay. */
    async crash() {
      const { nodes } = JSON.parse((await status("--json")).out);
      const applied = Math.max(...nodes.map((node) => node.status?.applied ?? 0));
      for (const id of IDS) {
        const recorded = () => runAsync(readResult(fileDisk(join(folder, `${name}-${id}`))));
        await until(`the record of ${id}`, async () => (await recorded())?.served.seqno >= applied);
      }
      await stopAll("SIGKILL");
    },
    start(id: string, build: keyof typeof BUILDS, runtime: RuntimeName = "node", ...more: string[]) {
      const file = BUILDS[build];
      const args = ["serve", "--id", id, "--cluster", list, "--data", join(folder, `${name}-${id}`), "--machine", file];
      running.set(
        id,
        new Child(id, getRuntime(runtime), join(root, "src/cli/main.ts"), [
          ...args,
          "--json",
          "--with-parent",
          ...more,
        ]),
      );
    },
    async until(what: string, isSo: (report: ClusterReport) => boolean): Promise<ClusterReport> {
      let out = "";
      const holds = async () => {
        ({ out } = await status("--json"));
        return isSo(JSON.parse(out));
      };
      await until(() => `${what}: ${out}`, holds);
      return JSON.parse(out);
    },
    async using<T>(work: (client: Awaited<ReturnType<typeof connectTo>>) => Promise<T>): Promise<T> {
      const client = await connectTo(urls);
      return await within("the calls end", work(client)).finally(() => client.close());
    },
  };
}

function connectTo(cluster: string[]) {
  return connect({ cluster, machine: savings(1), transport: webSocket() });
}

const isWhole = ({ serving, members, nodes }: ClusterReport) =>
  serving && members.length === 3 && nodes.every(({ status }) => status?.active === true);

const isStuck = ({ problems, nodes }: ClusterReport) =>
  nodes.every(({ status }) => status !== undefined) && problems.some((text) => text.includes("serves nothing"));

test("an edited handler stops the cluster, until the old program or the flag brings it back", async () => {
  const { start, until, using, urls, crash } = await cluster("edited");
  for (const id of IDS) start(id, 1);
  await until("it serves", isWhole);
  await enlargeState(urls);
  assert.is(await using((client) => client.add(3)), 3);
  await crash();

  for (const id of IDS) start(id, 2);
  const stuck = await until("it says why it does not serve", isStuck);
  assert.not(stuck.serving);
  const [, through = ""] = /--accept-results-through (\d+)/.exec(stuck.problems.join()) ?? [];
  await stopAll("SIGKILL");

  for (const id of IDS) start(id, 2, "node", "--accept-results-through", through);
  await until("it serves the new results", isWhole);
  assert.is(await using((client) => client.add(1)), 8);
  await crash();

  for (const id of IDS) start(id, id === "c" ? 2 : 1, "node", "--accept-results-through", through);
  const repaired = await until("c leads and has repaired the others", isWhole);
  assert.equal([repaired.primary, await using((client) => client.count())], ["c", 8]);
});

test("a backup on another engine is repaired and listed with both runtimes; --verify finds a hidden difference", async () => {
  const { start, until, using, status } = await cluster("engines");
  for (const id of IDS) start(id, "ownSnapshot", id === "a" ? "node" : "bun");
  const { primary, nodes } = await until("it serves", isWhole);
  const runtimeOf = (id: string | undefined) => nodes.find((node) => node.id === id)?.status?.runtime;
  await using(async (client) => {
    for (let years = 1; years <= 60; years++) await client.compound(years);
  });
  const { diverged } = await until("a repair", (report) => isWhole(report) && report.diverged.length > 0);
  for (const { id, runtime, expectedRuntime, repaired } of diverged) {
    assert.equal([runtime, expectedRuntime, repaired], [runtimeOf(id), runtimeOf(primary), true]);
    assert.is.not(runtime, expectedRuntime);
  }
  const equal = await status("--verify");
  assert.is(equal.code, 0, equal.out + equal.err);
  assert.match(equal.out, "have the primary's state: a b c");

  await using((client) => client.notePid());
  const different = await status("--verify", "--json");
  assert.is(different.code, 1, different.err);
  const others = IDS.filter((id) => id !== primary);
  assert.equal(
    JSON.parse(different.out).verified.different,
    others.map((id) => ({ id, machines: ["savings"], sessions: false })),
  );
});

test.run();
