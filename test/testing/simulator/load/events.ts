/**
 * The ordinary events that a cluster must get through under load.
 * @module
 */

import { waitForDrainingInstances } from "../../../../src/hosting/host/leaving.ts";
import { ClientLink } from "../../../../src/kernel/client/connection/link.ts";
import { DEFAULT_GRACE_MS } from "../../../../src/kernel/client/last-writes.ts";
import { encodeCall } from "../../../../src/kernel/protocol/calls.ts";
import { hasCode } from "../../../../src/kernel/protocol/errors.ts";
import type { Core } from "../../../../src/kernel/rsm/core.ts";
import type { SimNode } from "../../../../src/testing/simulator/world/node.ts";
import { sleeper } from "../../../../src/testing/simulator/world/sim-client.ts";
import { NEVER_MS } from "../workloads/load.ts";
import { appOf, SHOP_CALLS } from "./calls.ts";
import { type LoadPlan, ROUND_TRIP_MS, SLOW_PAGES } from "./plan.ts";
import type { Stretch } from "./stretch.ts";

export const PLAYS: Record<LoadPlan["event"], (stretch: Stretch) => Promise<void>> = {
  "slow pages": slowPages,
  "fail-over": failOver,
  upgrade,
  transfer,
  closing,
};

/**
 * One customer's pages each unseat a primary. The same query stays fast for all others, and they must not be refused.
 */
async function slowPages(stretch: Stretch): Promise<void> {
  const customer = stretch.client("customer");
  const ms = 2 * stretch.plan.options.suspectMs;
  for (let page = 0; page < SLOW_PAGES; page++) {
    const slow = SHOP_CALLS.reads(customer, { key: `page ${page}`, ms });
    await stretch.awaits(
      "a slow page",
      slow.catch((error) => hasCode(error, "MachineFailed") || Promise.reject(error)),
    );
    await stretch.passes(ms);
    await stretch.awaits("a fast page", SHOP_CALLS.reads(customer, { key: "small" }));
  }
  await stretch.recovers();
}

async function failOver(stretch: Stretch): Promise<void> {
  const { primary, plan, load } = stretch;
  primary.die("kill");
  const isServing = () => stretch.primary.core?.activeVid !== undefined;
  await stretch.until("a successor serves", isServing, 2 * plan.options.suspectMs + 8 * load.syncMs + load.boundMs);
  // A holder that has not reached the successor notices that within its TTL.
  if (load.crowd > 0) await stretch.passes(load.sessionTtlMs);
  await stretch.recovers();
  await stretch.steady();
}

/** A rolling upgrade. The members must migrate side by side, so that writes stop for the time of one migration. */
async function upgrade(stretch: Stretch): Promise<void> {
  const { cluster, load } = stretch;
  const migrated = new Set<string>();
  let members: readonly { id: string }[] = [];
  // A member that still replays its log has more work ahead of it than the calls in flight.
  const isCaughtUp = (id: string) =>
    cluster.oracle.facts.committedThrough - (cluster.node(id).core?.applied ?? -Infinity) <= load.lanes + 4;
  for (const node of cluster.nodes) {
    await stretch.until("all nodes are members", () => cluster.isComplete || migrated.size > 0);
    await stretch.recovers();
    const build = ++node.build;
    node.watch = (event) => {
      if (
        event.event !== "upgraded" ||
        !event.machines.some(({ name, version }) => name === "shop" && version === build)
      )
        return;
      if (migrated.size === 0) members = node.core!.view!.members.filter(({ id }) => isCaughtUp(id));
      migrated.add(node.id);
    };
    node.stop();
    if (node !== cluster.nodes.at(-1)) await stretch.until(`${node.id} restarts`, () => node.started === build);
  }
  await stretch.until("the upgrade begins", () => migrated.size > 0);
  await stretch.until("all members begin to migrate", () => members.every(({ id }) => migrated.has(id)), load.boundMs);
  await stretch.recovers();
}

/**
 * A node returns with a log that is slow to replay, and that the cluster has compacted. The replay must not delay it.
 */
async function transfer(stretch: Stretch): Promise<void> {
  const { cluster, load, plan } = stretch;
  const writer = stretch.client("writer");
  const write = (count: number, input: object) =>
    stretch.awaits(
      "writes",
      Promise.all(
        Array.from({ length: count }, (_, key) => SHOP_CALLS.commands(writer, { key: `row ${key}`, ...input })),
      ),
    );
  await write(100, { ms: 20 });
  await stretch.passes(1000);
  const learner = cluster.nodes.find((node) => node !== stretch.primary)!;
  const { end } = learner.core!.log;
  learner.die("kill");
  while (stretch.primary.core!.log.base.seqno <= end)
    await write(20, { note: "n".repeat(plan.options.snapshotEveryBytes / 20) });
  let isInstalled = false;
  learner.watch = (event) => void (isInstalled ||= event.event === "path" && event.name === "snapshotInstalled");
  let isOffered = false;
  const { stepped } = cluster.oracle;
  cluster.oracle.stepped = (id, core, event, effects) => {
    isOffered ||= id === learner.id && effects.some(({ type }) => type === "receiveSnapshot");
    stepped.call(cluster.oracle, id, core, event, effects);
  };
  learner.start();
  await stretch.until("the transfer begins", () => isOffered);
  const { chunks } = (stretch.primary.core as unknown as Core).snapshot!;
  const dueAt = stretch.now + 4 * ROUND_TRIP_MS + 8 * load.syncMs + chunks * (5 + 2 * load.turnMs);
  await stretch.awaits(
    "the learner answers or refuses a local read",
    localRead(stretch, learner),
    4 * ROUND_TRIP_MS + plan.options.heartbeatMs,
  );
  await stretch.until("the transfer ends", () => isInstalled, dueAt - stretch.now);
  await stretch.recovers();
}

/** A whole client would move on to the primary. */
function localRead(stretch: Stretch, { url }: SimNode): Promise<void> {
  const proc = stretch.process("dashboard");
  const body = encodeCall("shop", "count", { key: "own" });
  const options = { url, greeting: { credential: undefined }, helloMs: NEVER_MS, silenceMs: NEVER_MS };
  return new Promise((resolve) => {
    new ClientLink(stretch.cluster.network.transport(proc), proc, options, {
      welcomed: (link) => link.send({ type: "query", xid: 1, consistency: "local", body }),
      received: (_, message) => "xid" in message && message.xid === 1 && resolve(),
      ended() {},
    });
  });
}

/**
 * Each node belongs to a copy of an application. All copies close at once, and each job that finishes must be recorded.
 */
async function closing(stretch: Stretch): Promise<void> {
  const { cluster, plan, load } = stretch;
  const random = cluster.world.random.fork("closing");
  const running: string[] = [];
  const count = random.pick([1, 1, cluster.nodes.length]);
  const working = random.shuffle([...cluster.nodes]).slice(0, count);
  const copies = cluster.nodes.map((node) => {
    const proc = stretch.process("copy");
    let signal: () => void;
    const signalled = new Promise<void>((resolve) => (signal = resolve));
    const stop = async (graceMs: number) => {
      const own = {
        url: node.url,
        status: () =>
          new Promise<never>((resolve) =>
            node.host.proc!.enter(() => {
              resolve(node.replica!.status() as never);
              cluster.world.touch();
            }),
          ),
      };
      await waitForDrainingInstances(
        own,
        () => appOf(stretch.connect(proc)),
        { graceMs },
        plan.options.suspectMs,
        proc,
      );
      node.autoRestart = false;
      node.stop();
    };
    const app = appOf(stretch.connect(proc), { stop });
    const handle = async ({ id }: { id: string }) => {
      running.push(id);
      await signalled;
      await sleeper(proc)(random.pick([0, 300, 3000]));
    };
    if (working.includes(node)) app.jobs.work("last", handle, { concurrency: 1, onError() {} });
    const closeAfter = async (ms: number) => {
      await sleeper(proc)(ms);
      signal();
      await app.close({ graceMs: DEFAULT_GRACE_MS + 4 * load.boundMs });
    };
    return { app, proc, closeAfter };
  });
  for (let job = 0; job < count; job++) await stretch.awaits("a job is added", copies[0]!.app.jobs.add("last", null));
  await stretch.until("the jobs run", () => running.length === count);
  stretch.killClients(copies.map(({ proc }) => proc));
  // If one copy is ahead, the others close during the view change that its node causes.
  const first = random.pick(copies);
  const leadMs = copies.length >= 3 && random.chance(0.5) ? random.between(500, 1000 + 8 * load.syncMs) : 0;
  const closed = copies.map((copy) => copy.closeAfter(copy === first ? 0 : leadMs + random.between(0, 200)));
  await stretch.awaits("the copies close", Promise.all(closed));
  await stretch.until("the nodes stop", () => cluster.nodes.every(({ up }) => !up));
  for (const node of cluster.nodes) node.start();
  const { jobs } = appOf(stretch.client("auditor"));
  const audit = async (id: string) => {
    const job = await jobs.get("last", id);
    if (job?.state !== "done") stretch.failed(`a job that finished while its copy closed is ${job?.state}`);
  };
  await stretch.awaits("the cluster restarts", Promise.all(running.map(audit)));
}
