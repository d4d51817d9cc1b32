// A stage whose nodes take early snapshots, with a hundredth of the default interval.

import * as v from "valibot";
import { startCore } from "../../../../src/kernel/client/core.ts";
import { command, defineMachine } from "../../../../src/kernel/machine/definitions/define.ts";
import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { CLIENT_SERVICES } from "../../../../src/services/app/services.ts";
import { kv } from "../../../../src/services/kv/machine.ts";
import { tally } from "../../../harness/tally.ts";
import { Stage } from "./stage.ts";
import { PARTS } from "./visitor.ts";

export const INTERVAL = 320_000;
export const FLOOR = INTERVAL / 16;
export const VALUE_BYTES = 2000;

/**
 * `costs` are those of the machine `own`, in simulated time. Its command is free on node a. Without `hasHook`, the
 * nodes take all their machines for built-in ones.
 */
export async function start(seed, { nodes = 3, hasHook = true, ...options } = {}) {
  const costs = { commandMs: 0, snapshotMs: 0, snapshotsOn: "abcde", throws: false };
  const machinesOn = (id) => {
    const block = (ms) => id !== undefined && ms > 0 && stage.node(id).host.proc.block(ms);
    const own = defineMachine({
      name: "own",
      version: 1,
      init: () => ({}),
      commands: { work: command(v.null(), () => void (id !== "a" && block(costs.commandMs))) },
      snapshot() {
        if (costs.throws && id !== undefined) throw new Error("no snapshot");
        if (costs.snapshotsOn.includes(id)) block(costs.snapshotMs);
        return [0].values();
      },
      restore: () => ({ chunk() {}, finish: () => ({}) }),
    });
    const machine = replicated([tally, kv, own]);
    return hasHook ? machine : Object.defineProperty(machine, "lastUserCommand", { value: undefined });
  };
  const { rules: _, ...parts } = PARTS;
  const core = { scalesSnapshots: true, snapshotEveryBytes: INTERVAL, minCopies: Math.min(nodes, 2), ...options };
  const segmentBytes = core.snapshotEveryBytes / 8;
  const stage = new Stage(seed, { nodes, core, segmentBytes }, false, {
    ...parts,
    machine: (_, id) => machinesOn(id),
    replay: () => machinesOn(undefined),
    connect: (transport, environment, cluster) =>
      startCore({ services: CLIENT_SERVICES, cluster, transport, environment, machines: [tally, kv] }),
  });
  await stage.begin();
  const client = stage.visitor().core;
  const call = (...parts) => stage.within("a reply", client.execute(...parts), 10_000);
  const put = (key, bytes) => call("kv", "put", { key, value: "v".repeat(bytes) });
  /** Grows the log by a little more than `bytes`, and leaves the state small. */
  const write = async (bytes) => {
    for (let left = bytes; left > 0; left -= VALUE_BYTES) await put("k", VALUE_BYTES);
  };
  const count = (path) => stage.world.trace.counts().get(`path ${path}`) ?? 0;
  return { stage, costs, client, call, put, write, count, segmentBytes };
}

/**
 * Kills and restarts all nodes. Returns the most bytes that one had to execute, and the most that one read of its log.
 */
export async function restartAll(stage) {
  stage.kill(stage.ids);
  const costs = stage.cluster.nodes.map(({ disk }) => {
    const cost = { replayed: undefined, read: 0 };
    disk.for = (proc) => {
      const own = Object.getPrototypeOf(disk).for.call(disk, proc);
      const ends = new Map();
      const read = (name, offset, length, done) =>
        own.read(name, offset, length, (error, bytes) => {
          if (name.startsWith("log-")) ends.set(name, Math.max(ends.get(name) ?? 0, offset + bytes.length));
          cost.read = [...ends.values()].reduce((sum, end) => sum + end, 0);
          done(error, bytes);
        });
      return { ...own, read };
    };
    return cost;
  });
  stage.restart(stage.ids);
  await stage.until("all have started", () => {
    for (const [at, { core }] of stage.cluster.nodes.entries())
      costs[at].replayed ??= core?.log
        .slice((core.snapshot?.at.seqno ?? 0) + 1, Infinity)
        .reduce((sum, { bytes }) => sum + bytes.length, 0);
    return costs.every(({ replayed }) => replayed !== undefined);
  });
  await stage.writableView(stage.ids);
  const most = (name) => Math.max(...costs.map((cost) => cost[name]));
  return { replayed: most("replayed"), read: most("read") };
}
