/**
 * What faults are made of: the stage they play on, whom they strike, and how they mend.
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
  /** Whether this node's data may be lost now without losing more than the protocol bears. */
  readonly mayLoseData: (node: SimNode) => boolean;
  /** Faults that wait for a message. */
  readonly triggers: Triggers;
  /** The newest machine version that any program can run. */
  readonly newestBuild: number;
  /** An operator has asked to remove a node: that may be decided as late as this; 0 if nobody has. */
  removesUntil: number;
  /** Nothing may fail any more. */
  healed: boolean;
}

/**
 * Begins a fault; gives whether it has struck. If there is nothing to do it to it has not; if it waits for its moment it says
 * so when that has come.
 */
export type Fault = (ctx: FaultContext, random: Random, injected: () => void) => boolean;

/** Mends after a time of chance, unless the world has healed before. */
export function later(ctx: FaultContext, random: Random, min: number, max: number, repair: () => void): void {
  ctx.world.after(random.between(min, max), () => {
    if (!ctx.healed) repair();
  });
}

export function upNode(ctx: FaultContext, random: Random): SimNode | undefined {
  const up = ctx.nodes.filter((node) => node.up);
  // The primary is the most interesting one.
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

/** Where a crash hurts most: between what a node says, hears and writes while something is decided. */
export const PROTOCOL_MESSAGES: readonly MessageType[] = [
  ...(["prepare", "promise", "accept", "accepted", "decided"] as const),
  ...(["invoke", "invoked", "locate", "located", "level", "leveled", "confirmed", "snapshotChunk"] as const),
  ...(["ready", "readied"] as const),
];

/**
 * Waits until some node is about to send a message that tells something, then strikes it or the receiver; some such messages
 * are spared. `act` gives false if there was nothing to do to it.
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
