// Law: a failover ends no session if each node can accept all clients once within `maxQueueMs`. This is tested for
// TTLs from 5 s to 2 minutes, and elections of up to 600 ms.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Connection } from "../../../src/kernel/protocol/transport.ts";
import { SeededRandom } from "../../../src/kernel/util/random.ts";
import { DEFAULT_LIMITS } from "../../../transports/websocket/options.ts";
import { sample } from "../../harness/seeds.ts";
import { cluster, ScriptedCluster, watch } from "./scripted-cluster.ts";

const CLIENTS = 20;
const TTLS_MS = [5000, 10_000, 20_000, 30_000, 60_000, 120_000];
const ROUNDS = Number(process.env["VIEWSTAMP_CROWD_ROUNDS"] ?? 1);

/**
 * A killed primary closes its connections, so all clients queue at once, and keep their places for 30 s. A silent one
 * is noticed at each client's next keep-alive, so the last clients also queue behind the repeated dials of the first.
 */
const maxQueueMs = (fault, ttlMs) => (fault === "kill" ? Math.min(ttlMs / 2, 25_000) : Math.min(ttlMs / 3, 10_000));

/** A transport with the WebSocket's deadline, whose dials open after `waitMs(url)`. */
function delayed({ clock, transport }, waitMs) {
  return {
    dial(url, handler) {
      let inner: Connection | undefined;
      const end = (then) => {
        for (const timer of timers) timer.cancel();
        then?.();
      };
      const timers = [
        clock.setTimer(waitMs(url), () => end(() => (inner = transport.dial(url, handler)))),
        clock.setTimer(handler.dialTimeoutMs ?? DEFAULT_LIMITS.dialTimeoutMs, () =>
          end(() => handler.closed({ refused: false, reason: "no answer" })),
        ),
      ];
      return {
        get dialing() {
          return inner === undefined ? "the connection to open" : undefined;
        },
        send: (frame) => inner.send(frame),
        close: (reason) => end(() => inner?.close(reason)),
      };
    },
  };
}

async function lostSessions({ seed, size, fault, electionMs, queueMs, sessionTtlMs }) {
  const [world, random] = [new ScriptedCluster(), new SeededRandom(seed)];
  const { clock } = world;
  world.environment.random = () => random.next();
  const [former, ...others] = [..."abcde".slice(0, size)].map((id) => world.node(id, { welcome: { protocol: 3 } }));
  const next = others[seed % others.length];
  for (const node of others) node.follow(former, 1);
  const freeAt = new Map();
  // As in a listen queue, an abandoned dial still takes its turn.
  const transport = delayed(world, (url) => {
    if (url === former.url) return former.mute ? Infinity : 0;
    if (!former.down && !former.mute) return 0;
    freeAt.set(url, Math.max(freeAt.get(url) ?? 0, clock.now()) + queueMs / CLIENTS);
    return freeAt.get(url) - clock.now();
  });
  const clients = [];
  while (clients.length < CLIENTS) {
    clients.push(world.client({ transport, sessionTtlMs }));
    watch(clients.at(-1).openSession());
    await clock.advance(sessionTtlMs / 3 / CLIENTS);
  }
  if (fault === "kill") former.kill();
  else former.mute = true;
  await clock.advance(electionMs);
  for (const node of others) node.follow(next, 2);
  await clock.advance(1.2 * sessionTtlMs);
  return clients.filter(({ session }) => session === undefined).length;
}

for (const fault of ["kill", "pause"])
  test(`after a ${fault} of the primary, a crowd that queues at the other nodes keeps its sessions`, async () => {
    const random = new SeededRandom(1);
    for (let seed = 0; seed < sample(9, ROUNDS * 3 * TTLS_MS.length); seed++) {
      const [size, sessionTtlMs] = [seed % 3 === 0 ? 5 : 3, TTLS_MS[Math.floor(seed / 3) % TTLS_MS.length]];
      // One plan in three, always with three nodes, lies below the bound. The others are exactly at it.
      const share = seed % 3 === 2 ? 0.5 + 0.5 * random.next() : 1;
      const [electionMs, queueMs] = [600 * random.next(), share * maxQueueMs(fault, sessionTtlMs)];
      const plan = { seed, size, fault, electionMs, queueMs, sessionTtlMs };
      assert.is(await lostSessions(plan), 0, JSON.stringify(plan));
    }
  });

test("an address that never answers delays a client by half a second", async () => {
  const { world, c } = cluster(2);
  const transport = delayed(world, (url) => (url === c.url ? Infinity : 0));
  const call = watch(world.client({ transport }).execute("m", "put", 1));
  await world.clock.advance(550);
  assert.is(call.state, "resolved");
});

test("lost dials to a load balancer are replaced at two in 2 s, beside the kept one", async () => {
  const world = new ScriptedCluster();
  world.node("a");
  let dials = 0;
  const call = watch(world.client({ transport: delayed(world, () => (++dials < 4 ? Infinity : 0)) }).connected({}));
  await world.clock.advance(3000);
  assert.is(call.state, "resolved");
});

test.run();
