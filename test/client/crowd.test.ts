// Law: a fail-over ends no session if each node can accept all clients once in under half of the session's TTL.
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Connection } from "../../src/protocol/transport.ts";
import { SeededRandom } from "../../src/util/random.ts";
import { DEFAULT_LIMITS } from "../../transports/websocket-options.ts";
import { cluster, ScriptedCluster, watch } from "./scripted-cluster.ts";

const CLIENTS = 20;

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

test("a crowd that queues at the other nodes keeps its sessions", async () => {
  const random = new SeededRandom(1);
  for (let seed = 0; seed < 24; seed++) {
    const [size, fault] = [seed % 3 === 0 ? 5 : 3, seed < 16 ? "kill" : "pause"];
    const sessionTtlMs = seed < 4 ? 30_000 : 10_000;
    const [electionMs, queueMs] = [600 * random.next(), sessionTtlMs * (0.3 + 0.19 * random.next())];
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
