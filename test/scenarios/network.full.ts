// Partitions, packet loss and slow disks on real TCP. Three nodes run in network namespaces of their own, and this
// program runs itself again in a fourth, which has the bridge. It needs root, iproute2, nftables and, for slow disks,
// strace. An argument selects faults by name.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../src/entry/client.ts";
import { clusterStatus } from "../../src/kernel/client/admin/admin.ts";
import type { NodeStatus } from "../../src/kernel/protocol/client-messages.ts";
import { systemEnvironment } from "../../src/kernel/time/environment.ts";
import { kv } from "../../src/services/kv/machine.ts";
import { webSocket } from "../../transports/websocket.ts";
import { equipment, LINUX, needing } from "../harness/needs.ts";
import { commandFor } from "../harness/program.ts";
import { getRuntime, root } from "../runtimes.ts";

const IDS = ["a", "b", "c"];
const HUB = process.env["VIEWSTAMP_NAMESPACE"] ?? `viewstamp${process.pid}`;
/** Only a hang takes longer: a node that was removed repeatedly has a probation of up to 320 s. */
const WAIT_MS = 400_000;
const space = (id: string) => `${HUB}-${id}`;
const host = (id: string) => `10.78.0.${IDS.indexOf(id) + 1}`;
const cluster = IDS.map((id) => `${id}=ws://${host(id)}:7001`).join(",");
const ip = (args: string, ...more: string[]) => execFileSync("ip", [...args.split(" "), ...more], { stdio: "pipe" });
const nft = (id: string, rules: string) => ip(`netns exec ${space(id)} nft`, rules);

function makeNetwork(): void {
  ip(`netns add ${HUB}`);
  ip(`-n ${HUB} link add br0 type bridge`);
  ip(`-n ${HUB} addr add 10.78.0.9/24 dev br0`);
  ip(`-n ${HUB} link set br0 up`);
  for (const id of IDS) {
    ip(`netns add ${space(id)}`);
    ip(`-n ${HUB} link add v${id} type veth peer name eth0 netns ${space(id)}`);
    ip(`-n ${HUB} link set v${id} master br0 up`);
    ip(`-n ${space(id)} addr add ${host(id)}/24 dev eth0`);
    ip(`-n ${space(id)} link set eth0 up`);
    drop(id, [id], "numgen random mod 100 < 10");
    nft(id, "flush ruleset");
  }
}

/** Makes node `at` drop the packets from these nodes. The client's packets always pass. */
function drop(at: string, from: string[], condition = ""): void {
  const chain = "add table inet t; add chain inet t c { type filter hook input priority 0; }";
  nft(at, `${chain}; add rule inet t c ip saddr { ${from.map(host).join(", ")} } ${condition} drop`);
}

function cut(id: string, others: string[]): void {
  drop(id, others);
  for (const other of others) drop(other, [id]);
}

/** Polls until a primary serves and its status passes the check. */
async function serving(what: string, check: (status: NodeStatus) => boolean): Promise<NodeStatus> {
  for (const end = Date.now() + WAIT_MS; Date.now() < end; await sleep(100)) {
    const statuses = (await clusterStatus(cluster, systemEnvironment, webSocket())).flatMap(
      ({ status }) => status ?? [],
    );
    const newest = Math.max(...statuses.map(({ vid }) => vid));
    const found = statuses.find((one) => one.vid === newest && one.role === "primary" && one.active && check(one));
    if (found !== undefined) return found;
  }
  throw new Error(`not within ${WAIT_MS} ms: ${what}`);
}

const isWhole = ({ members }: NodeStatus) => members.length === IDS.length;
const lacks = (id: string) => (status: NodeStatus) => !status.members.some((member) => member.id === id);
const isDemoted = (id: string) => (status: NodeStatus) =>
  lacks(id)(status) && status.slow?.some((node) => node.id === id) === true;

interface Scene {
  readonly primary: string;
  readonly backups: string[];
  slowDisk(id: string): void;
}

/** `inject` starts the fault, and returns what the primary's status must then show. */
function fault(name: string, inject: (scene: Scene) => (status: NodeStatus) => boolean): void {
  if (!name.match(process.argv[2] ?? "")) return;
  test(`${name}: writes go on, none is lost or repeated, and all nodes return`, async () => {
    const folder = mkdtempSync(join(tmpdir(), "viewstamp-network-"));
    const nodes = IDS.map((id) => {
      const serve = ["serve", "--id", id, "--cluster", cluster, "--data", join(folder, id), "--with-parent"];
      serve.push("--allow-anonymous");
      const command = [...commandFor(getRuntime("node"), join(root, "src/cli/main.ts")), ...serve];
      return spawn("ip", ["netns", "exec", space(id), ...command], { cwd: root, stdio: ["pipe", "ignore", "ignore"] });
    });
    const tracers: typeof nodes = [];
    const slowDisk = (id: string) => {
      const delay = ["-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_enter=100000"];
      tracers.push(spawn("strace", ["-f", "-o", "/dev/null", ...delay, "-p", String(nodes[IDS.indexOf(id)]!.pid)]));
    };
    const heal = () => {
      for (const tracer of tracers) tracer.kill();
      for (const id of IDS) nft(id, "flush ruleset");
    };
    let isWriting = true;
    try {
      await serving("the cluster forms", isWhole);
      const client = await connect({ cluster, machine: kv, timeoutMs: WAIT_MS, sessionTtlMs: 600_000 });
      try {
        let acknowledged = 0;
        const writers = Promise.all(
          IDS.map(async () => {
            for (; isWriting; acknowledged++) await client.increment({ key: "count" });
          }),
        );
        // A failure is reported where the writers are awaited.
        writers.catch(() => {});
        // On a busy machine the load itself changes views, so the roles are read just before the fault.
        const { primary } = await serving("the load begins", (status) => acknowledged > 200 && isWhole(status));
        await serving("the view adapts", inject({ primary, backups: IDS.filter((id) => id !== primary), slowDisk }));
        const before = acknowledged;
        await serving("writes go on under the fault", () => acknowledged > before + 200);
        heal();
        await serving("all nodes return", isWhole);
        isWriting = false;
        await writers;
        assert.is(Number((await client.get("count"))?.value), acknowledged);
      } finally {
        isWriting = false;
        await client.close();
      }
    } finally {
      heal();
      const running = nodes.filter((node) => node.exitCode === null && node.signalCode === null);
      await Promise.all(running.map((node) => node.kill("SIGKILL") && once(node, "exit")));
      rmSync(folder, { recursive: true, force: true });
    }
  });
}

function runFaults(): void {
  fault("the primary is cut off", ({ primary, backups }) => {
    cut(primary, backups);
    return lacks(primary);
  });
  fault("the primary receives nothing", ({ primary, backups }) => {
    drop(primary, backups);
    return lacks(primary);
  });
  fault("a backup is cut off", ({ primary, backups: [victim, other] }) => {
    cut(victim!, [primary, other!]);
    return lacks(victim!);
  });
  fault("one link is cut", ({ primary, backups: [victim] }) => {
    cut(victim!, [primary]);
    return (status) => !isWhole(status);
  });
  fault("all links lose 1 % of their packets", () => {
    for (const id of IDS) drop(id, IDS, "numgen random mod 100 < 1");
    return () => true;
  });
  fault("a backup loses 10 % of its packets", ({ backups: [victim] }) => {
    drop(victim!, IDS, "numgen random mod 100 < 10");
    return lacks(victim!);
  });
  if (spawnSync("strace", ["-o", "/dev/null", "true"]).status !== 0) {
    needing(test, equipment("strace, and the right to trace", false))("slow disks");
    return;
  }
  fault("a backup's syncs take 100 ms", ({ backups: [victim], slowDisk }) => {
    slowDisk(victim!);
    return isDemoted(victim!);
  });
  fault("the primary's syncs take 100 ms", ({ primary, slowDisk }) => {
    slowDisk(primary);
    return isDemoted(primary);
  });
}

/** Returns why the namespaces cannot be made, if they cannot. */
function runInHub(): string | undefined {
  try {
    makeNetwork();
    const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
    const env = { ...process.env, VIEWSTAMP_NAMESPACE: HUB };
    process.exitCode = spawnSync("ip", ["netns", "exec", HUB, ...command], { env, stdio: "inherit" }).status ?? 1;
    return undefined;
  } catch (error) {
    return (error as Error).message;
  } finally {
    for (const name of [HUB, ...IDS.map(space)]) spawnSync("ip", ["netns", "del", name]);
  }
}

if (process.env["VIEWSTAMP_NAMESPACE"] !== undefined) {
  runFaults();
  test.run();
} else {
  const obstacle = runInHub();
  if (obstacle !== undefined) {
    const network = equipment(`root, iproute2 and nftables (${obstacle.replaceAll("\n", " ").trim()})`, false);
    needing(test, LINUX, network)("network faults and slow disks");
    test.run();
  }
}
