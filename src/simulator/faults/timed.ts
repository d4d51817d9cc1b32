/**
 * Faults at instants that chance all but never meets: a cluster is just being founded, a notice is on its way. Who is struck
 * then comes back as quickly as its operator would have it.
 * @module
 */
import type { Genesis, PeerMessage } from "../../protocol/messages.ts";
import type { SimNode } from "../world/node.ts";
import type { Random } from "../world/random.ts";
import { allHosts, type Fault, type FaultContext, later, onMessage } from "./fault.ts";
import type { Transmission } from "./triggers.ts";

/** A first view is this long on its way, while its founder is replaced: others have told the next one that they are fresh. */
const LATE_MS: readonly [min: number, max: number] = [300, 1500];
/** Nobody hears the next founder before. */
const DEAF_MS = 40;

function isFirstView({ message }: Transmission): boolean {
  return message.type === "genesis" && (message as Genesis).view.vid === 1;
}

/**
 * Each process stands still the next time it is being told of something, a lock that it has now, say: perhaps until that is
 * not so any more.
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
 * A node's connections break as it is about to say something, and for a while some who dial it anew are refused: to them it looks
 * dead, and it is not.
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

/** The snapshot that is being sent rots: whoever sends it finds out as it reads on, or never. */
function corruptsInTransfer(ctx: FaultContext, random: Random, injected: () => void): boolean {
  ctx.triggers.arm({
    matches: ({ from, message }) => message.type === "snapshotChunk" && ctx.mayLoseData(from),
    skip: random.integer(0, 2),
    fire: ({ from }) => {
      if (from.flipSnapshotBit()) injected();
      return true;
    },
  });
  return false;
}

/**
 * As soon as a node has gone on to a newer version it is killed, before it has saved the new state, and again as it does so
 * anew: each time it begins with the old one, and has to try first whether it can be migrated. For a while the primary does
 * not hear that it can.
 */
function restartedInUpgrade(ctx: FaultContext, random: Random, injected: () => void): boolean {
  const [node] = random.shuffle(ctx.nodes);
  if (node === undefined || ctx.newestBuild === 1) return false;
  node.watch = ({ event }) => {
    // The primary is the first to do so: without it the others could not go on.
    if (event !== "upgraded" || ctx.healed || node.core?.role === "primary") return;
    node.watch = undefined;
    injected();
    let at = 0;
    for (let restarts = random.integer(1, 3); restarts > 0; restarts--) {
      later(ctx, random, at, at, () => node.die("kill"));
      at += random.between(10, 100);
      later(ctx, random, at, at, () => node.start());
      at += random.between(20, 400);
    }
    const stopDropping = ctx.triggers.lose(({ from, message }) => from === node && announcesNewerVersion(message));
    later(ctx, random, at + 100, at + 500, stopDropping);
  };
  return false;
}

function announcesNewerVersion(message: PeerMessage): boolean {
  return message.type === "located" && message.able.some(({ versions }) => versions.length > 1);
}

/** As the founder is about to tell of the first view: what befalls it, or whom it tells. */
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

/** Some crash between what they told of themselves and what they are told, or as they tell it. */
const crashes: Fault = atGenesis(({ from, to }, ctx, random, injected) => {
  injected();
  const victim = random.pick([from, to]);
  victim.die(random.pick(["kill", "power"]));
  later(ctx, random, 0, 600, () => victim.start());
  return random.chance(0.5);
});

/** A node that was counted on with a newer program is given an older one before it has heard that it was. */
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
 * The founder has made the first view and lost its disk before anybody has heard of it: another one is founded, while what it
 * said is still on its way.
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
  // Programs that have met the first founder know its cluster, and nobody else does: they begin anew.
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
};

/** What befalls a cluster that is being founded: begun before any node is. */
export const BOOTSTRAP_FAULTS: Readonly<Record<string, Fault>> = {
  "crash at genesis": crashes,
  "older program at genesis": olderBuild,
  "founder lost at genesis": bootstrapperLost,
};
