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
import type { Aims, MessageType } from "./aims.ts";

export interface Stage {
  readonly world: World;
  readonly network: Network;
  readonly nodes: readonly SimNode[];
  readonly clients: readonly SimClient[];
  /** Whether this node's data may be lost now without losing more than the protocol bears. */
  readonly maySpare: (node: SimNode) => boolean;
  /** Faults that wait for a message. */
  readonly aims: Aims;
  /** The newest machine version that any program can run. */
  readonly newestProgram: number;
  /** An operator has asked to remove a node: that may be decided as late as this; 0 if nobody has. */
  removesUntil: number;
  /** Nothing may fail any more. */
  healed: boolean;
}

/**
 * Begins a fault; gives whether it has struck. If there is nothing to do it to it has not; if it waits for its moment it says
 * so when that has come.
 */
export type Fault = (stage: Stage, random: Random, struck: () => void) => boolean;

/** Mends after a time of chance, unless the world has healed before. */
export function later(stage: Stage, random: Random, least: number, most: number, mend: () => void): void {
  stage.world.after(random.between(least, most), () => {
    if (!stage.healed) mend();
  });
}

export function upNode(stage: Stage, random: Random): SimNode | undefined {
  const up = stage.nodes.filter((node) => node.up);
  // The primary is the most interesting one.
  const primary = up.find((node) => node.core?.role === "primary");
  if (primary !== undefined && random.chance(0.4)) return primary;
  return up.length === 0 ? undefined : random.pick(up);
}

export function onNode(act: (node: SimNode, stage: Stage, random: Random, struck: () => void) => unknown): Fault {
  return (stage, random, struck) => {
    const node = upNode(stage, random);
    if (node !== undefined) stage.world.story.tell(node.id, "is the one");
    return node !== undefined && act(node, stage, random, struck) !== false;
  };
}

export function startLater(node: SimNode, stage: Stage, random: Random): void {
  const short = random.chance(0.5);
  later(stage, random, 0, short ? 300 : 4000, () => node.start());
}

export function cutFor(stage: Stage, random: Random, pairs: readonly (readonly [Host, Host])[]): boolean {
  for (const [from, to] of pairs) stage.network.cut(from, to);
  later(stage, random, 50, 3000, () => {
    for (const [from, to] of pairs) stage.network.heal(from, to);
  });
  return pairs.length > 0;
}

export function allHosts(stage: Stage): Host[] {
  return [...stage.nodes.map(({ host }) => host), ...stage.clients.map(({ host }) => host)];
}

/** Where a crash hurts most: between what a node says, hears and writes while something is decided. */
export const TELLING: readonly MessageType[] = [
  ...(["prepare", "promise", "accept", "accepted", "decided"] as const),
  ...(["invoke", "invoked", "locate", "located", "level", "leveled", "confirmed", "snapshotChunk"] as const),
  ...(["ready", "readied"] as const),
];

/**
 * Waits until some node is about to send a message that tells something, then strikes it or the receiver; some such messages
 * are spared. `act` gives false if there was nothing to do to it.
 */
export function onMessage(act: (node: SimNode, stage: Stage, random: Random) => unknown): Fault {
  return (stage, random, struck) => {
    const [leaves, atSender] = [random.chance(0.5), random.chance(0.6)];
    const [type, spared] = [random.pick(TELLING), random.integer(0, 2)];
    stage.aims.arm({
      isIt: ({ message }) => message.type === type,
      spared,
      strike: ({ from, to }) => {
        const befall = (): void => {
          if (act(atSender ? from : to, stage, random) !== false) struck();
        };
        if (leaves) later(stage, random, 0, 0, befall);
        else befall();
        return leaves;
      },
    });
    return false;
  };
}

export function isolate(host: Host, stage: Stage, random: Random): boolean {
  const others = stage.nodes.map((node) => node.host).filter((other) => other !== host);
  return cutFor(
    stage,
    random,
    others.flatMap((other) => [[host, other] as const, [other, host] as const]),
  );
}
