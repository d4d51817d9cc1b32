/**
 * Faults at instants that random timing almost never hits, such as during bootstrap or while a notification is in
 * flight.
 * @module
 */
import { canRun } from "../../../kernel/protocol/machine-versions.ts";
import type { Genesis } from "../../../kernel/protocol/messages.ts";
import type { SimNode } from "../world/node.ts";
import type { Random } from "../world/random.ts";
import { allHosts, type Fault, type FaultContext, later, onMessage } from "./fault.ts";
import type { Transmission } from "./triggers.ts";

/** The delay of the first view's announcement. It must outlast the replacement of the bootstrapping node. */
const LATE_MS: readonly [min: number, max: number] = [300, 1500];
/** The replacement is cut off for this long. */
const DEAF_MS = 40;

function isFirstView({ message }: Transmission): boolean {
  return message.type === "genesis" && (message as Genesis).view.vid === 1;
}

/**
 * Pauses each client when its next notification, such as a grant, is in flight. The notification may be stale when the
 * client resumes.
 */
function pausesAtNotice(ctx: FaultContext, random: Random, injected: () => void): boolean {
  const up = ctx.clients.filter((client) => client.up);
  for (const { host } of up)
    ctx.triggers.notice.set(host, () => {
      if (host.pause(random.chance(0.5))) injected();
      later(ctx, random, 50, 5000, () => host.resume());
    });
  return false;
}

/**
 * Resets a node's connections as it is about to send, and refuses some new ones for a while. The node then looks dead
 * but is running.
 */
const refusedAtMessage: Fault = onMessage(({ host }, ctx, random) => {
  const { network, world } = ctx;
  const refused = allHosts(ctx).filter((other) => other !== host && random.chance(0.7));
  const setRefuses = (refuses: boolean): void => {
    world.trace.log(host.name, refuses ? "refuses new connections" : "takes new connections again");
    for (const other of refused) network.link(other, host).refuses = refuses;
  };
  setRefuses(true);
  for (const connection of network.connections()) if (connection.hosts.includes(host)) connection.reset();
  later(ctx, random, 20, 2000, () => setRefuses(false));
});

/** Corrupts a snapshot while it is being sent. The sender notices only if it has yet to read that part. */
function corruptsInTransfer(ctx: FaultContext, random: Random, injected: () => void): boolean {
  ctx.triggers.arm({
    matches: ({ from, message }) => message.type === "snapshotChunk" && ctx.mayLoseData(from),
    skip: random.integer(0, 2),
    fire: ({ from }) => {
      if (from.flipSnapshotBit("forever")) injected();
      return true;
    },
  });
  return false;
}

/**
 * Corrupts the primary's snapshot, and replaces the disk of a backup, which then needs that snapshot. If the primary
 * ended before it had saved another, two nodes would have lost their data, so the bit lasts only while it runs.
 */
function corruptsBeforeTransfer(ctx: FaultContext, random: Random): boolean {
  const primary = ctx.nodes.find(({ core }) => core?.activeVid !== undefined && core.log.base.seqno > 0);
  const [backup] = random.shuffle(ctx.nodes.filter((node) => node !== primary));
  if (backup === undefined || !ctx.mayLoseData(backup) || !primary?.flipSnapshotBit("whileRunning")) return false;
  backup.die("power");
  backup.wipe();
  later(ctx, random, 0, 300, () => backup.start());
  return true;
}

/**
 * Kills a node just after it executes an upgrade, before it has saved the new state, and possibly again during the
 * replay. Each restart begins at the old version and repeats the migration dry run. For a while, its reports of the
 * newer version are lost. The primary often restarts too, because it compares versions afresh only in a new view.
 */
function restartedInUpgrade(ctx: FaultContext, random: Random, injected: () => void): boolean {
  const [node] = random.shuffle(ctx.nodes);
  if (node === undefined || ctx.newestBuild === 1) return false;
  node.watch = (happened) => {
    // Skip the primary, because the others could not reach the upgrade without it.
    if (happened.event !== "upgraded" || ctx.healed || node.core?.role === "primary") return;
    // A kill at every replay of the upgrade would keep the node from ever answering its primary.
    if (!ctx.triggers.losesNothing) return;
    node.watch = undefined;
    injected();
    let at = 0;
    for (let restarts = random.integer(1, 3); restarts > 0; restarts--) {
      later(ctx, random, at, at, () => node.die("kill"));
      at += random.between(10, 100);
      later(ctx, random, at, at, () => node.start());
      at += random.between(20, 400);
    }
    const primary = ctx.nodes.find(({ core }) => core?.role === "primary");
    if (primary !== undefined && random.chance(0.7)) {
      later(ctx, random, 0, 50, () => {
        primary.die("kill");
        primary.start();
      });
    }
    const stopDropping = ctx.triggers.lose(
      ({ from, message }) => from === node && message.type === "located" && canRun(message.able, happened.machines),
    );
    later(ctx, random, at + 100, at + 1500, stopDropping);
  };
  return false;
}

/** A fault that fires as the bootstrapping node is about to announce the first view. */
function atGenesis(
  fire: (transmission: Transmission, ctx: FaultContext, random: Random, injected: () => void) => boolean,
): Fault {
  return (ctx, random, injected) => {
    if (ctx.nodes.length < 3) return false;
    ctx.triggers.arm({
      matches: isFirstView,
      skip: random.integer(0, ctx.nodes.length - 2),
      fire: (transmission) => fire(transmission, ctx, random, injected),
    });
    return false;
  };
}

/** Crashes the sender or the receiver of the first view. */
const crashes: Fault = atGenesis(({ from, to }, ctx, random, injected) => {
  injected();
  const victim = random.pick([from, to]);
  victim.die(random.pick(["kill", "power"]));
  later(ctx, random, 0, 600, () => victim.start());
  return random.chance(0.5);
});

/** Rolls a node back after the first view was chosen for its newer build, but before the node knows that view. */
const givenOlderBuild: Fault = atGenesis(({ to }, ctx, random, injected) => {
  if (to.build <= 1) return true;
  injected();
  to.die(random.pick(["kill", "power"]));
  to.build = random.integer(1, to.build - 1);
  later(ctx, random, 0, 300, () => to.start());
  return true;
});

function olderBuild(ctx: FaultContext, random: Random, injected: () => void): boolean {
  return ctx.newestBuild > 1 && givenOlderBuild(ctx, random, injected);
}

/**
 * The bootstrapping node makes the first view and loses its disk before any other node has received it. A second
 * cluster is bootstrapped while the first one's announcement is still in flight.
 */
function bootstrapperLost(ctx: FaultContext, random: Random, injected: () => void): boolean {
  const [bootstrapper] = ctx.nodes;
  if (bootstrapper === undefined || ctx.nodes.length < 3) return false;
  ctx.triggers.arm({
    matches: (transmission) => transmission.from === bootstrapper && isFirstView(transmission),
    skip: 0,
    fire: () => {
      injected();
      const [min, max] = LATE_MS;
      for (const { link } of linksFrom(bootstrapper, ctx)) Object.assign(link, { delay: { min, max, rare: max } });
      later(ctx, random, 0, 0, () => replaceBootstrapper(bootstrapper, ctx, random));
      return true;
    },
  });
  return false;
}

function replaceBootstrapper(bootstrapper: SimNode, ctx: FaultContext, random: Random): void {
  const { network } = ctx;
  bootstrapper.die("power");
  bootstrapper.wipe();
  for (const { link, to } of linksFrom(bootstrapper, ctx)) {
    Object.assign(link, { delay: { ...network.usual.delay } });
    network.cut(bootstrapper.host, to.host);
  }
  bootstrapper.start();
  // Clients that know the first cluster's id would be refused by the second, so they restart.
  for (const client of ctx.clients.filter(({ up }) => up)) {
    client.die();
    later(ctx, random, 0, 100, () => client.start());
  }
  later(ctx, random, DEAF_MS, DEAF_MS, () => {
    for (const { to } of linksFrom(bootstrapper, ctx)) network.heal(bootstrapper.host, to.host);
  });
}

function linksFrom(node: SimNode, { nodes, network }: FaultContext) {
  return nodes.filter((other) => other !== node).map((to) => ({ to, link: network.link(node.host, to.host) }));
}

export const TIMED_FAULTS: Readonly<Record<string, Fault>> = {
  "clients pause at a notice": pausesAtNotice,
  "refused at a message": refusedAtMessage,
  "rot in a transfer": corruptsInTransfer,
  "restarted in an upgrade": restartedInUpgrade,
  "rot before a transfer": corruptsBeforeTransfer,
};

/** These faults are armed before any node starts. */
export const BOOTSTRAP_FAULTS: Readonly<Record<string, Fault>> = {
  "crash at genesis": crashes,
  "older program at genesis": olderBuild,
  "founder lost at genesis": bootstrapperLost,
};
