/**
 * Faults that continue after all others have ended. The remaining majority must serve without the victim.
 * @module
 */

import type { SimNode } from "../world/node.ts";
import type { FaultContext } from "./fault.ts";

/** Injects the fault, and returns a function that repairs it. */
type LastingFault = (victim: SimNode, ctx: FaultContext) => () => void;

function cutting(pairsOf: (victim: SimNode, other: SimNode) => readonly (readonly [SimNode, SimNode])[]): LastingFault {
  return (victim, { nodes, network }) => {
    const pairs = nodes.filter((other) => other !== victim).flatMap((other) => pairsOf(victim, other));
    for (const [from, to] of pairs) network.cut(from.host, to.host);
    return () => {
      for (const [from, to] of pairs) network.heal(from.host, to.host);
    };
  };
}

export const LASTING_FAULTS: Readonly<Record<string, LastingFault>> = {
  "stays down": (victim) => {
    victim.autoRestart = false;
    victim.die("kill");
    return () => {
      victim.autoRestart = true;
      victim.start();
    };
  },
  "stays paused": (victim) => {
    victim.host.pause();
    return () => victim.host.resume();
  },
  "stays without its disk": (victim) => {
    victim.disk.hang();
    return () => victim.disk.unhang();
  },
  "stays isolated": cutting((victim, other) => [
    [victim, other],
    [other, victim],
  ]),
  "stays deaf": cutting((victim, other) => [[other, victim]]),
  "stays mute": cutting((victim, other) => [[victim, other]]),
  /** Both nodes of the pair can reach all other nodes, so the cluster must work out which of the two to leave out. */
  "stays cut off from one": (victim, ctx) => {
    const other = ctx.nodes.find((node) => node !== victim) as SimNode;
    return cutting((one, another) =>
      another === other
        ? [
            [one, other],
            [other, one],
          ]
        : [],
    )(victim, ctx);
  },
  /** As behind a firewall: the victim can dial the other nodes, but they cannot dial it. */
  "stays undialed": (victim, { nodes, network }) => {
    const others = nodes.filter((other) => other !== victim).map(({ host }) => host);
    for (const other of others) network.link(other, victim.host).refuses = true;
    for (const connection of network.connections()) {
      const [dialer, listener] = connection.hosts;
      if (listener === victim.host && others.includes(dialer)) connection.reset();
    }
    return () => {
      for (const other of others) network.link(other, victim.host).refuses = false;
    };
  },
};
