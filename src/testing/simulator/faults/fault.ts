/**
 * The type of a fault, and helpers that choose its victim and schedule its repair.
 * @module
 */

import type { Network } from "../world/network.ts";
import type { SimNode } from "../world/node.ts";
import type { Host } from "../world/process.ts";
import type { Random } from "../world/random.ts";
import type { SimClient } from "../world/sim-client.ts";
import type { World } from "../world/world.ts";
import type { MessageType, Triggers } from "./triggers.ts";

export interface FaultContext {
  readonly world: World;
  readonly network: Network;
  readonly nodes: readonly SimNode[];
  readonly clients: readonly SimClient[];
  /** Whether the protocol can tolerate the loss of this node's data right now. */
  readonly mayLoseData: (node: SimNode) => boolean;
  /** Faults that wait for a message. */
  readonly triggers: Triggers;
  /** The newest build that exists in this run. */
  readonly newestBuild: number;
  /** Until this time, a removal that an operator requested may still be decided. 0 if none was requested. */
  removesUntil: number;
  /** The fault phase is over. */
  healed: boolean;
}

/**
 * Starts a fault, and returns whether it took effect. A fault that waits for a trigger returns false and calls
 * `injected` later.
 */
export type Fault = (ctx: FaultContext, random: Random, injected: () => void) => boolean;

/** Runs `repair` after a random delay, unless the fault phase has ended by then. */
export function later(ctx: FaultContext, random: Random, min: number, max: number, repair: () => void): void {
  ctx.world.after(random.between(min, max), () => {
    if (!ctx.healed) repair();
  });
}

function upNode(ctx: FaultContext, random: Random): SimNode | undefined {
  const up = ctx.nodes.filter((node) => node.up);
  // Faults of the primary find the most bugs.
  const primary = up.find((node) => node.core?.role === "primary");
  if (primary !== undefined && random.chance(0.4)) return primary;
  return up.length === 0 ? undefined : random.pick(up);
}

export function onNode(
  act: (node: SimNode, ctx: FaultContext, random: Random, injected: () => void) => unknown,
): Fault {
  return (ctx, random, injected) => {
    const node = upNode(ctx, random);
    if (node !== undefined) ctx.world.trace.log(node.id, "is the one");
    return node !== undefined && act(node, ctx, random, injected) !== false;
  };
}

export function startLater(node: SimNode, ctx: FaultContext, random: Random): void {
  const short = random.chance(0.5);
  later(ctx, random, 0, short ? 300 : 4000, () => node.start());
}

export function cutFor(ctx: FaultContext, random: Random, pairs: readonly (readonly [Host, Host])[]): boolean {
  for (const [from, to] of pairs) ctx.network.cut(from, to);
  later(ctx, random, 50, 3000, () => {
    for (const [from, to] of pairs) ctx.network.heal(from, to);
  });
  return pairs.length > 0;
}

export function allHosts(ctx: FaultContext): Host[] {
  return [...ctx.nodes.map(({ host }) => host), ...ctx.clients.map(({ host }) => host)];
}

/** The messages around which a crash is most dangerous, because something is being decided. */
export const PROTOCOL_MESSAGES: readonly MessageType[] = [
  ...(["prepare", "promise", "accept", "accepted", "decided"] as const),
  ...(["invoke", "invoked", "locate", "located", "level", "leveled", "confirmed", "snapshotChunk"] as const),
  ...(["ready", "readied"] as const),
];

/**
 * A fault that waits until a node is about to send a random type of message, and then hits the sender or the receiver.
 * `act` returns false if it had no effect.
 */
export function onMessage(act: (node: SimNode, ctx: FaultContext, random: Random) => unknown): Fault {
  return (ctx, random, injected) => {
    const [leaves, atSender] = [random.chance(0.5), random.chance(0.6)];
    const [type, skip] = [random.pick(PROTOCOL_MESSAGES), random.integer(0, 2)];
    ctx.triggers.arm({
      matches: ({ message }) => message.type === type,
      skip,
      fire: ({ from, to }) => {
        const inject = (): void => {
          if (act(atSender ? from : to, ctx, random) !== false) injected();
        };
        if (leaves) later(ctx, random, 0, 0, inject);
        else inject();
        return leaves;
      },
    });
    return false;
  };
}

export function isolate(host: Host, ctx: FaultContext, random: Random): boolean {
  const others = ctx.nodes.map((node) => node.host).filter((other) => other !== host);
  return cutFor(
    ctx,
    random,
    others.flatMap((other) => [[host, other] as const, [other, host] as const]),
  );
}
