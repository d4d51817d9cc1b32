/**
 * The kinds of faults. Each seed uses its own mix. A fault starts at a random time and is repaired after a while, at
 * the latest by `heal`.
 * @module
 */

import { type DiskOperation, FAST_DISK, SLOW_DISK } from "../world/disk.ts";
import type { SimNode } from "../world/node.ts";
import type { Random } from "../world/random.ts";
import {
  allHosts,
  cutFor,
  type Fault,
  type FaultContext,
  isolate,
  later,
  onMessage,
  onNode,
  startLater,
} from "./fault.ts";
import { LONG_FAULTS, MULTI_STEP_FAULTS } from "./multi-step.ts";
import { TIMED_FAULTS } from "./timed.ts";

/** Any two clocks then differ by less than the default `driftPercent` of 1. */
export const MAX_DRIFT = 0.0045;

const DISK_OPERATIONS: readonly DiskOperation[] = [
  "append",
  "overwrite",
  "sync",
  "create",
  "rename",
  "remove",
  "syncDirectory",
];

function replaceBuild(node: SimNode, ctx: FaultContext, random: Random, build: number): void {
  if (random.chance(0.5)) node.stop();
  else node.die(random.chance(0.8) ? "kill" : "power");
  // A graceful stop takes time. The new build applies from the next start.
  node.build = build;
  later(ctx, random, 0, 2000, () => node.start());
}

function startWhenSwitched(node: SimNode, ctx: FaultContext, random: Random): void {
  const hasSwitched = ({ core, started }: SimNode): boolean => {
    const machine = core?.state.machine;
    if (machine === undefined || started < ctx.newestBuild) return false;
    return machine.build.supported.every(({ versions }, at) => machine.versions[at]?.version === versions.at(-1));
  };
  later(ctx, random, 50, 300, () => {
    if (ctx.nodes.some(hasSwitched)) node.start();
    else startWhenSwitched(node, ctx, random);
  });
}

function miscomputeFor(node: SimNode, ctx: FaultContext, random: Random, injected: () => void): void {
  let wasInjected = false;
  node.miscomputes = () => {
    if (!wasInjected) injected();
    wasInjected = true;
  };
  later(ctx, random, 500, 3000, () => {
    node.miscomputes = undefined;
  });
}

/** These faults have no effect in a run with only one build. */
export const UPGRADE_FAULTS: Readonly<Record<string, Fault>> = {
  /** An operator upgrades a node. */
  "newer program": onNode((node, ctx, random) => {
    if (node.build >= ctx.newestBuild) return false;
    replaceBuild(node, ctx, random, random.integer(node.build + 1, ctx.newestBuild));
    return true;
  }),
  /** An operator rolls a node back. */
  "older program": onNode((node, ctx, random) => {
    if (node.build <= 1) return false;
    replaceBuild(node, ctx, random, random.integer(1, node.build - 1));
    return true;
  }),
  /** One node is down while the others upgrade and switch. It then returns with the old build. */
  "left behind": (ctx, random) => {
    const [late, ...others] = random.shuffle(ctx.nodes);
    if (late === undefined || others.length < 2 || late.build >= ctx.newestBuild) return false;
    late.die("kill");
    let at = 0;
    for (const node of others) {
      at += random.between(100, 700);
      later(ctx, random, at, at, () => {
        node.die("kill");
        node.build = ctx.newestBuild;
        node.start();
      });
    }
    startWhenSwitched(late, ctx, random);
    return true;
  },
};

export const FAULTS: Readonly<Record<string, Fault>> = {
  ...UPGRADE_FAULTS,
  kill: onNode((node, ctx, random) => {
    node.die("kill");
    startLater(node, ctx, random);
  }),
  "power loss": onNode((node, ctx, random) => {
    node.die("power");
    startLater(node, ctx, random);
  }),
  "crash in a turn": onNode((node, ctx, random, injected) => {
    node.host.proc?.dieAfter(random.integer(0, 12), random.chance(0.5) ? "power" : "kill", injected);
    // If the crash has not happened by then, the start does nothing.
    later(ctx, random, 500, 3000, () => node.start());
    return false;
  }),
  "all lose power": (ctx, random) => {
    for (const node of ctx.nodes) {
      node.die("power");
      startLater(node, ctx, random);
    }
    return true;
  },
  stop: onNode((node, ctx, random) => {
    node.stop();
    later(ctx, random, 1500, 4000, () => node.start());
  }),
  pause: onNode((node, ctx, random) => {
    const stopped = node.host.pause();
    later(ctx, random, 20, random.chance(0.2) ? 8000 : 1500, () => node.host.resume());
    return stopped;
  }),
  suspend: onNode((node, ctx, random) => {
    const stopped = node.host.pause(true);
    later(ctx, random, 20, 3000, () => node.host.resume());
    return stopped;
  }),
  partition: (ctx, random) => {
    const sides = new Map(allHosts(ctx).map((host) => [host, random.chance(0.5)]));
    const hosts = [...sides.keys()];
    const pairs = hosts.flatMap((from) =>
      hosts.filter((to) => sides.get(from) !== sides.get(to)).map((to) => [from, to] as const),
    );
    return cutFor(ctx, random, pairs);
  },
  "isolated node": onNode(({ host }, ctx, random) => isolate(host, ctx, random)),
  "crash at a message": onMessage((node, ctx, random) => {
    if (!node.up) return false;
    node.die(random.chance(0.5) ? "power" : "kill");
    startLater(node, ctx, random);
    return true;
  }),
  "cut off at a message": onMessage(({ host }, ctx, random) => isolate(host, ctx, random)),
  "disk hangs at a message": onMessage(({ disk }, ctx, random) => {
    disk.hang();
    later(ctx, random, 20, 1500, () => disk.unhang());
  }),
  "pause at a message": onMessage(({ host }, ctx, random) => {
    const stopped = host.pause();
    later(ctx, random, 20, 2000, () => host.resume());
    return stopped;
  }),
  "cut pair": (ctx, random) => {
    const [a, b] = random.shuffle(ctx.nodes.map(({ host }) => host));
    if (a === undefined || b === undefined) return false;
    return cutFor(ctx, random, [
      [a, b],
      [b, a],
    ]);
  },
  "one-way cut": (ctx, random) => {
    const [a, b] = random.shuffle(ctx.nodes.map(({ host }) => host));
    return a !== undefined && b !== undefined && cutFor(ctx, random, [[a, b]]);
  },
  "deaf or mute node": onNode(({ host }, ctx, random) => {
    const others = ctx.nodes.map((node) => node.host).filter((other) => other !== host);
    const mute = random.chance(0.5);
    return cutFor(
      ctx,
      random,
      others.map((other) => (mute ? ([host, other] as const) : ([other, host] as const))),
    );
  }),
  "flapping link": (ctx, random) => {
    const [a, b] = random.shuffle(ctx.nodes.map(({ host }) => host));
    if (a === undefined || b === undefined) return false;
    const period = random.between(20, 400);
    for (let i = 0; i < 6; i++) {
      later(ctx, random, 2 * i * period, 2 * i * period, () => ctx.network.cut(a, b));
      later(ctx, random, (2 * i + 1) * period, (2 * i + 1) * period, () => ctx.network.heal(a, b));
    }
    return true;
  },
  "slow link": (ctx, random) => {
    const [a, b] = random.shuffle(allHosts(ctx));
    if (a === undefined || b === undefined) return false;
    const link = ctx.network.link(a, b);
    const max = random.pick([20, 100, 700]);
    ctx.world.trace.log(a.name, `-> ${b.name} is slow`);
    Object.assign(link, { delay: { min: max / 4, max, rare: 2 * max }, rate: random.pick([10, 100, 10_000]) });
    later(ctx, random, 200, 4000, () => {
      const { delay, rate } = ctx.network.usual;
      Object.assign(link, { delay: { ...delay }, rate });
    });
    return true;
  },
  "reset connections": (ctx, random) => {
    const connections = ctx.network.connections();
    if (connections.length === 0) return false;
    const all = random.chance(0.3);
    for (const connection of all ? connections : [random.pick(connections)]) connection.reset();
    return true;
  },
  "harsh network": (ctx, random) => {
    const p = (): number => (random.chance(0.6) ? random.between(0, 0.1) : 0);
    ctx.network.frameFaults = { drop: p(), repeat: p(), reorder: p() };
    later(ctx, random, 200, 3000, () => ctx.network.calm());
    return true;
  },
  "slow disk": onNode((node, ctx, random) => {
    node.disk.latency = SLOW_DISK;
    later(ctx, random, 200, 4000, () => {
      node.disk.latency = FAST_DISK;
    });
  }),
  "hanging disk": onNode((node, ctx, random) => {
    node.disk.hang(random.chance(0.3));
    later(ctx, random, 50, 3000, () => node.disk.unhang());
  }),
  "full disk": onNode((node, ctx, random) => {
    node.disk.full = true;
    later(ctx, random, 100, 2000, () => {
      node.disk.full = false;
      node.start();
    });
  }),
  "failing fsync": onNode((node, ctx, random) => {
    node.disk.failsSync = true;
    later(ctx, random, 50, 1000, () => {
      node.disk.failsSync = false;
      // Pages that the kernel failed to write stay readable for the next process, until the power is lost.
      node.die(random.chance(0.5) ? "power" : "kill");
      startLater(node, ctx, random);
      later(ctx, random, 500, 4000, () => {
        node.die("power");
        startLater(node, ctx, random);
      });
    });
  }),
  "torn records": onNode((node, ctx, random) => {
    // A hanging disk accumulates unsynced writes for the power loss to tear.
    node.disk.hang(random.chance(0.7));
    later(ctx, random, 20, 300, () => {
      node.die("power");
      node.disk.unhang();
      startLater(node, ctx, random);
    });
  }),
  "crash at the disk": onNode((node, ctx, random, injected) => {
    const death = random.chance(0.5) ? "power" : "kill";
    node.disk.trigger({
      operation: random.pick(DISK_OPERATIONS),
      skip: random.integer(0, 2),
      isBefore: random.chance(0.5),
      fire: () => {
        injected();
        node.die(death);
        startLater(node, ctx, random);
      },
    });
    return false;
  }),
  "lost disk": onNode((node, ctx, random) => {
    if (!ctx.mayLoseData(node)) return false;
    node.die("power");
    node.wipe();
    startLater(node, ctx, random);
    return true;
  }),
  "interrupted transfer": onNode((node, ctx, random, injected) => {
    if (ctx.mayLoseData(node)) {
      // The node returns as a learner and may need a snapshot.
      node.die("power");
      node.wipe();
      later(ctx, random, 0, 300, () => node.start());
    }
    ctx.triggers.arm({
      matches: ({ message }) => message.type === "snapshotChunk" && message.index > 0,
      skip: random.integer(0, 3),
      fire: ({ from, to }) => {
        injected();
        for (const connection of ctx.network.connections())
          if ([from, to].every(({ host }) => connection.hosts.includes(host))) connection.reset();
        return false;
      },
    });
    return false;
  }),
  "disk found again": onNode((node, ctx, random) => {
    if (!ctx.mayLoseData(node)) return false;
    node.die("power");
    const putBack = node.swapDisk();
    startLater(node, ctx, random);
    later(ctx, random, 100, 4000, () => {
      if (!ctx.mayLoseData(node)) return;
      node.die("power");
      putBack();
      node.start();
    });
    return true;
  }),
  "bit rot": onNode((node, ctx, random) => {
    if (!ctx.mayLoseData(node)) return false;
    node.die("kill");
    if (!node.flipBit()) return false;
    startLater(node, ctx, random);
    return true;
  }),
  "lost end of a log": onNode((node, ctx, random) => {
    if (!ctx.mayLoseData(node)) return false;
    node.die("kill");
    if (!node.loseEnd()) return false;
    startLater(node, ctx, random);
    return true;
  }),
  "other results": onNode((node, ctx, random, injected) => {
    miscomputeFor(node, ctx, random, injected);
    return false;
  }),
  "other results in a replay": onNode((node, ctx, random, injected) => {
    for (const one of random.chance(0.3) ? ctx.nodes : [node]) {
      if (random.chance(0.3)) one.stop();
      else one.die(random.chance(0.7) ? "kill" : "power");
      if (one === node || random.chance(0.8)) miscomputeFor(one, ctx, random, injected);
      later(ctx, random, 0, 400, () => one.start());
    }
    return false;
  }),
  "wall clock set": (ctx, random) => {
    random.pick(allHosts(ctx)).jumpWall(random.between(-100_000, 100_000));
    return true;
  },
  "clock drift": (ctx, random) => {
    random
      .pick(allHosts(ctx))
      .setClockRate(1 + (random.chance(0.5) ? random.pick([-1, 1]) : random.between(-1, 1)) * MAX_DRIFT);
    return true;
  },
  "client dies": (ctx, random) => {
    const up = ctx.clients.filter((client) => client.up);
    if (up.length === 0) return false;
    const client = random.pick(up);
    client.die();
    later(ctx, random, 0, 2000, () => client.start());
    return true;
  },
  "client cut off": (ctx, random) => {
    const up = ctx.clients.filter((client) => client.up);
    if (up.length === 0) return false;
    const { host } = random.pick(up);
    const alsoDeaf = random.chance(0.5);
    const pairs = ctx.nodes.map((node) => [host, node.host] as const);
    return cutFor(ctx, random, alsoDeaf ? [...pairs, ...pairs.map(([a, b]) => [b, a] as const)] : pairs);
  },
  "client unheard": (ctx, random, injected) => {
    const up = ctx.clients.filter((client) => client.up);
    if (up.length === 0) return false;
    const { host } = random.pick(up);
    const late = random.pick([1, 50, 200]);
    for (const node of ctx.nodes) {
      Object.assign(ctx.network.link(node.host, host), { delay: { min: late / 2, max: late, rare: late } });
      node.host.setClockRate(1 + MAX_DRIFT);
    }
    host.setClockRate(1 - MAX_DRIFT);
    // Cutting the link right after a keep-alive lets the client trust its session for as long as possible.
    ctx.triggers.keepAlive.set(host, () => {
      injected();
      for (const node of ctx.nodes) ctx.network.cut(host, node.host);
    });
    later(ctx, random, 1000, 5000, () => {
      for (const node of ctx.nodes) {
        ctx.network.heal(host, node.host);
        Object.assign(ctx.network.link(node.host, host), { delay: { ...ctx.network.usual.delay } });
      }
    });
    return false;
  },
  "client pauses": (ctx, random) => {
    const up = ctx.clients.filter((client) => client.up);
    if (up.length === 0) return false;
    const { host } = random.pick(up);
    const stopped = host.pause(random.chance(0.5));
    later(ctx, random, 50, random.chance(0.2) ? 8000 : 1000, () => host.resume());
    return stopped;
  },
  ...MULTI_STEP_FAULTS,
  ...TIMED_FAULTS,
};

/** These faults have no effect on fewer than three nodes. */
export const THREE_NODE_FAULTS: readonly string[] = [
  ...["lost disk", "interrupted transfer", "disk found again", "bit rot", "lost end of a log", "rot in a transfer"],
  ...["rot before a transfer", "two accepted values", "comes back with another log", ...Object.keys(LONG_FAULTS)],
];

/** Faults that the protocol cannot tolerate, so they run only when requested by name. */
export const OPT_IN_FAULTS: Readonly<Record<string, Fault>> = {
  "lost fsync": onNode((node, ctx, random) => {
    node.disk.liesAboutSync = true;
    later(ctx, random, 50, 1000, () => {
      node.die("power");
      node.disk.liesAboutSync = false;
      startLater(node, ctx, random);
    });
  }),
};

/** Starts faults at random times until `stop`. */
export class FaultInjector {
  readonly #ctx: FaultContext;
  readonly #random: Random;
  readonly #kinds: readonly (readonly [number, string])[];
  readonly #everyMs: number;
  #over = false;

  constructor(ctx: FaultContext, random: Random, kinds: readonly string[], everyMs: number) {
    this.#ctx = ctx;
    this.#random = random;
    this.#kinds = kinds.map((kind) => [random.between(0.2, 1), kind] as const);
    this.#everyMs = everyMs;
    if (this.#kinds.length > 0) this.#schedule();
  }

  stop(): void {
    this.#over = true;
  }

  #schedule(): void {
    this.#ctx.world.after(this.#random.between(0, 2 * this.#everyMs), () => {
      if (this.#over) return;
      this.#inject();
      this.#schedule();
    });
  }

  #inject(): void {
    const { trace } = this.#ctx.world;
    const kind = this.#random.weighted(this.#kinds);
    trace.log("", `-- ${kind}`);
    const fault = (FAULTS[kind] ?? OPT_IN_FAULTS[kind]) as Fault;
    const injected = (): void => trace.count(kind);
    if (fault(this.#ctx, this.#random, injected)) injected();
  }
}

/** Ends every fault, upgrades every node, and starts all nodes and clients. */
export function heal(ctx: FaultContext): void {
  const { network, nodes, clients, world } = ctx;
  ctx.healed = true;
  world.trace.log("", "-- everything heals");
  network.healAll();
  ctx.triggers.disarm();
  for (const node of nodes) {
    node.autoRestart = true;
    node.miscomputes = undefined;
    node.disk.latency = FAST_DISK;
    node.disk.full = false;
    node.disk.failsSync = false;
    node.disk.liesAboutSync = false;
    node.disk.trigger(undefined);
    node.disk.unhang();
    node.host.resume();
    // Machines with a calendar do not start until a majority of the wall clocks agree.
    node.host.synchronizeWall();
    node.host.proc?.cancelCrash();
    if (node.build < ctx.newestBuild || node.hasCorruptSnapshot) node.die("kill");
    node.build = ctx.newestBuild;
    node.start();
  }
  for (const client of clients) {
    client.host.resume();
    client.start();
  }
}
