/**
 * Faults of several steps, which force situations that random faults would almost never reach. Each step waits for the
 * effect of the previous one. If that effect does not come, the remaining steps are skipped.
 * @module
 */
import type { Ballot } from "../../../kernel/protocol/ballot.ts";
import type { Accept, Invoke, PeerMessage } from "../../../kernel/protocol/messages.ts";
import { entryIn } from "../oracle/facts.ts";
import type { SimNode } from "../world/node.ts";
import type { Host } from "../world/process.ts";
import type { Random } from "../world/random.ts";
import { cutFor, type Fault, type FaultContext, later, onNode, PROTOCOL_MESSAGES } from "./fault.ts";
import type { Transmission } from "./triggers.ts";

/** A step that waits longer than this is abandoned. */
const MAX_STEP_MS = 4000;
const POLL_MS = 40;

function isAccept(message: PeerMessage): message is Accept {
  return message.type === "accept";
}

/** Whether the node could append this message's entries, because its log contains the entry before them. */
function isFitting(message: PeerMessage, { core }: SimNode): boolean {
  if (message.type !== "invoke" || message.entries.length === 0 || core === undefined) return false;
  const { seqno, vid } = message.previous;
  return seqno <= core.log.base.seqno || entryIn(core, seqno)?.vid === vid;
}

function isOf({ ballot }: Accept, other: Ballot): boolean {
  return ballot.round === other.round && ballot.node === other.node;
}

function pairsOf(node: SimNode, ctx: FaultContext): (readonly [Host, Host])[] {
  const others = ctx.nodes.filter((other) => other !== node).map(({ host }) => host);
  return others.flatMap((other) => [[node.host, other] as const, [other, node.host] as const]);
}

/** Isolates a node. The returned function reconnects it and discards the frames that were held meanwhile. */
function cutOff(node: SimNode, ctx: FaultContext): () => void {
  const pairs = pairsOf(node, ctx);
  for (const [from, to] of pairs) ctx.network.cut(from, to);
  return () => {
    if (ctx.healed) return;
    const others = new Set(ctx.nodes.map(({ host }) => host));
    for (const connection of ctx.network.connections()) {
      const [a, b] = connection.hosts;
      if ((a === node.host && others.has(b)) || (b === node.host && others.has(a))) connection.reset();
    }
    for (const [from, to] of pairs) ctx.network.heal(from, to);
  };
}

/** Calls `go` as soon as the condition holds. */
function when(ctx: FaultContext, condition: () => boolean, go: () => void): void {
  const { world } = ctx;
  const end = world.now + MAX_STEP_MS;
  const poll = (): void => {
    if (ctx.healed || world.now > end) return;
    if (condition()) go();
    else world.after(POLL_MS, poll);
  };
  poll();
}

/** The primary of an active view newer than this one. */
function primaryAfter({ nodes }: FaultContext, vid: number): SimNode | undefined {
  return nodes.find(({ core }) => core?.role === "primary" && (core.activeVid ?? 0) > vid);
}

/** Two instances of one such fault would disturb each other. Each needs at least three nodes. */
function oneAtATime(steps: (ctx: FaultContext, random: Random, injected: () => void) => void): Fault {
  const busy = new WeakMap<FaultContext, number>();
  return (ctx, random, injected) => {
    const { now } = ctx.world;
    if (ctx.nodes.length < 3 || now < (busy.get(ctx) ?? 0)) return false;
    busy.set(ctx, now + MAX_STEP_MS);
    steps(ctx, random, injected);
    return false;
  };
}

function loseFor(ctx: FaultContext, ms: number, isLost: (transmission: Transmission) => boolean): void {
  ctx.world.after(ms, ctx.triggers.lose(isLost));
}

/**
 * Makes two acceptors hold different values for one instance. The first proposer is cut off when only it has accepted
 * its value. The second proposer's accepts are lost too. Then the two are reconnected, often without a third node.
 */
function twoAccepted(ctx: FaultContext, random: Random, injected: () => void): void {
  ctx.triggers.arm({
    matches: ({ message }) => isAccept(message),
    skip: 0,
    fire: ({ from: first, message }) => {
      const { instance, ballot } = message as Accept;
      const repair = ctx.triggers.lose((one) => isAccept(one.message) && isOf(one.message, ballot));
      const back = cutOff(first, ctx);
      later(ctx, random, MAX_STEP_MS, MAX_STEP_MS, back);
      ctx.triggers.arm({
        matches: ({ from, message: other }) => isAccept(other) && other.instance === instance && from !== first,
        skip: 0,
        fire: ({ from: second, message: other }) => {
          injected();
          const { ballot: higher } = other as Accept;
          loseFor(ctx, MAX_STEP_MS, (one) => isAccept(one.message) && isOf(one.message, higher));
          repair();
          const third = random.pick(ctx.nodes.filter((node) => node !== first && node !== second));
          if (random.chance(0.8)) cutFor(ctx, random, pairsOf(third, ctx));
          back();
          return false;
        },
      });
      return false;
    },
  });
}

/**
 * Cuts off a primary that has unreplicated entries. It returns two views later, when other entries have taken those
 * indexes, and the first messages that would repair its log are lost.
 */
function anotherLog(ctx: FaultContext, random: Random, injected: () => void): boolean {
  if (ctx.nodes.length < 3) return false;
  ctx.triggers.arm({
    matches: ({ from, message }) =>
      message.type === "invoke" && message.entries.length > 0 && from.core?.activeVid === message.vid,
    skip: random.integer(0, 2),
    fire: ({ from: old, message }) => {
      const { vid } = message as Invoke;
      const back = cutOff(old, ctx);
      later(ctx, random, MAX_STEP_MS, 2 * MAX_STEP_MS, back);
      const again = (): void => {
        const next = primaryAfter(ctx, vid);
        const after = next?.core?.activeVid ?? 0;
        next?.die("kill");
        next?.start();
        when(
          ctx,
          () => primaryAfter(ctx, after) !== undefined,
          () => {
            injected();
            let left = random.integer(1, 6);
            loseFor(ctx, MAX_STEP_MS, ({ to, message: one }) => to === old && isFitting(one, old) && left-- > 0);
            back();
          },
        );
      };
      when(
        ctx,
        () => primaryAfter(ctx, vid) !== undefined,
        () => later(ctx, random, 20, 300, again),
      );
      return false;
    },
  });
  return false;
}

/** Sets a client's wall clock back, and later suspends its host. Only the wall clock can reveal the suspension. */
function sleepsAfterSetClock(ctx: FaultContext, random: Random): boolean {
  const up = ctx.clients.filter((client) => client.up);
  if (up.length === 0) return false;
  const { host } = random.pick(up);
  host.jumpWall(-random.between(5000, 100_000));
  later(ctx, random, 100, 1500, () => {
    host.pause(true);
    later(ctx, random, 400, 3500, () => host.resume());
  });
  return true;
}

/** Drops all messages to and from a node, without closing its connections, until the returned function is called. */
function leaveOut(node: SimNode, ctx: FaultContext): () => void {
  return ctx.triggers.lose(({ from, to }) => from === node || to === node);
}

function restartAtOnce(nodes: readonly SimNode[]): void {
  for (const node of nodes) node.die("kill");
  for (const node of nodes) node.start();
}

/**
 * Replaces the primary and restarts it. One node misses the new view, and all its messages are lost until the fault
 * phase ends.
 */
function missesNewPrimary(ctx: FaultContext, random: Random, injected: () => void): void {
  const old = primaryAfter(ctx, 0);
  if (old === undefined) return;
  old.die("kill");
  later(ctx, random, MAX_STEP_MS, MAX_STEP_MS, () => old.start());
  ctx.triggers.arm({
    matches: ({ to, message }) => message.type === "decided" && message.view.primary !== old.id && to !== old,
    skip: 0,
    fire: ({ to }) => {
      injected();
      leaveOut(to, ctx);
      later(ctx, random, 0, 100, () => old.start());
      return false;
    },
  });
}

/** Clients are paused for this long, so that only heartbeats advance the replicated time. */
const IDLE_MS = 900;

/**
 * Leaves one backup as the only node that knows the latest replicated time. The others restart without it and continue
 * from an earlier time. They restart again once that backup has rejoined.
 */
function timeForgotten(ctx: FaultContext, random: Random, injected: () => void): void {
  const hosts = ctx.clients.map(({ host }) => host).filter((host) => host.pause());
  later(ctx, random, IDLE_MS, IDLE_MS, () => {
    for (const host of hosts) host.resume();
    const backup = ctx.nodes.find(({ core }) => core?.role === "backup");
    if (backup === undefined) return;
    const vid = backup.core?.view?.vid ?? 0;
    const others = ctx.nodes.filter((node) => node !== backup);
    const back = leaveOut(backup, ctx);
    later(ctx, random, MAX_STEP_MS, MAX_STEP_MS, back);
    restartAtOnce(others);
    when(ctx, () => primaryAfter(ctx, vid) !== undefined, back);
    when(
      ctx,
      () => backup.core?.role === "backup" && (backup.core.view?.vid ?? 0) > vid,
      () => {
        injected();
        restartAtOnce(others);
      },
    );
  });
}

/** Each of these takes most of the fault phase and leaves little time for others, so few runs have them. */
export const LONG_FAULTS: Readonly<Record<string, Fault>> = {
  "misses a new primary": oneAtATime(missesNewPrimary),
  "time forgotten": oneAtATime(timeForgotten),
};

export const MULTI_STEP_FAULTS: Readonly<Record<string, Fault>> = {
  "messages lost": onNode((node, ctx, random) => {
    const type = random.chance(0.4) ? "accept" : random.pick(PROTOCOL_MESSAGES);
    const deaf = new Set(ctx.nodes.filter(() => random.chance(0.7)));
    loseFor(
      ctx,
      random.between(100, 2500),
      ({ from, to, message }) => from === node && deaf.has(to) && message.type === type,
    );
  }),
  "two accepted values": oneAtATime(twoAccepted),
  "comes back with another log": anotherLog,
  "client sleeps after a set clock": sleepsAfterSetClock,
  ...LONG_FAULTS,
};
