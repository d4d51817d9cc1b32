/**
 * Faults in several steps: what only a long chain of accidents would bring about is brought about on purpose. Each step waits
 * for what the last one has led to; where that does not come, the rest does not happen.
 * @module
 */
import type { Ballot } from "../../protocol/ballot.ts";
import type { Accept, Invoke, PeerMessage } from "../../protocol/messages.ts";
import { entryIn } from "../oracle/facts.ts";
import type { SimNode } from "../world/node.ts";
import type { Host } from "../world/process.ts";
import type { Random } from "../world/random.ts";
import { cutFor, type Fault, type FaultContext, later, onNode, PROTOCOL_MESSAGES } from "./fault.ts";
import type { Transmission } from "./triggers.ts";

/** A plot that has not gone on after this long is given up. */
const MAX_STEP_MS = 4000;
const POLL_MS = 40;

function isAccept(message: PeerMessage): message is Accept {
  return message.type === "accept";
}

/** Whether it would make a log equal to the sender's, because the log holds the place before it. */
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

/** Cuts a node off from the others; the function it gives lets it come back, without what was on its way meanwhile. */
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

/** Goes on as soon as it is so. */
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

/** Two of a kind at once would spoil each other; what they do takes three nodes. */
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
 * Two acceptors hold different values of one instance, and meet: one proposer is cut off while only it has accepted its own
 * value; the next one's value gets no further either; then both are there, and perhaps nobody else.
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
 * A primary is cut off with entries that nobody else has, and comes back when others have been stamped in their places and yet
 * another view has begun; the first it hears of them is lost.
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

/** A client's wall clock is set back; a while later its machine sleeps, and only that clock tells. */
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

/** All that a node and the others say to each other is lost while their connections stand, until what it gives is called. */
function leaveOut(node: SimNode, ctx: FaultContext): () => void {
  return ctx.triggers.lose(({ from, to }) => from === node || to === node);
}

function restartAtOnce(nodes: readonly SimNode[]): void {
  for (const node of nodes) node.die("kill");
  for (const node of nodes) node.start();
}

/** The primary is replaced, and comes back; one who was about to be told of that hears nothing more until all heals. */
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

/** For so long no client asks for anything: only heartbeats tell what time it is. */
const IDLE_MS = 900;

/** One backup alone remembers how late it was: the others are restarted without it and go on from less, and again when it is back. */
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

/** Each takes most of the time that the trouble has, and leaves little to other faults: few runs have them. */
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
