// A settled node ticks only at its deadlines, and still notices everything as early as one that ticks every 20 ms.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { fingerprintOf } from "../../../src/kernel/protocol/fingerprint.ts";
import type { CoreOptions } from "../../../src/kernel/protocol/options.ts";
import type { CoreEvent } from "../../../src/kernel/rsm/events.ts";
import { sample } from "../../harness/seeds.ts";
import { CoreCluster, tally } from "./core-cluster.ts";
import { open, pathCount, replies, request, start } from "./kit.ts";

/** Moments spread over the longest sleep. */
const PHASES = [0, 30, 60, 95, 130, 165, 199];

function settled(options: Partial<CoreOptions> = {}, world = start([..."abc"], options)) {
  world.ticksWhenAsked = true;
  const session = open(world, "a", 600_000);
  const ticks = { a: 0, b: 0, c: 0 };
  const paused = new Map<string, CoreEvent[]>();
  world.intercept = (id, event) => {
    if (event.type === "tick") ticks[id]++;
    return paused.get(id)?.push(event) !== undefined;
  };
  let number = 0;
  const send = (body?: string): void => request(world, "a", session, ++number, body);
  /** Writes 40 times a second. */
  const write = (count: number): void => {
    for (let i = 0; i < count; i++) {
      send();
      world.run(25);
    }
    assert.is(replies(world, "a").length, number);
  };
  /** The result resumes the node. Like a real process, it runs its timer before it reads its sockets. */
  const pause = (id: string) => {
    const held: CoreEvent[] = [];
    paused.set(id, held);
    return (): void => {
      paused.delete(id);
      if (world.now >= world.node(id).core.nextTickAt) world.step(id, { type: "tick" });
      for (const event of held) if (event.type !== "tick") world.step(id, event);
    };
  };
  const msUntil = (condition: () => boolean): number => {
    const since = world.now;
    world.until("it happens", condition, 5000);
    return world.now - since;
  };
  const suspicions = (id: string) => world.node(id).happened.filter(({ event }) => event === "suspected").length;
  write(40);
  Object.assign(ticks, { a: 0, b: 0, c: 0 });
  return { world, ticks, send, write, pause, msUntil, suspicions };
}

function assertWithin(value: number, min: number, max: number): void {
  assert.ok(value >= min && value <= max, `${value} is not within ${min} to ${max}`);
}

test("an idle primary ticks once per heartbeat, and an idle backup half as often", () => {
  const { world, ticks } = settled();
  world.run(10_000);
  assertWithin(ticks.a, 95, 102);
  assertWithin(ticks.b, 48, 55);
});

test("a quiet stream of writes needs about one tick per heartbeat", () => {
  const { ticks, write } = settled();
  write(400);
  assertWithin(ticks.a, 95, 130);
  assertWithin(ticks.b, 95, 130);
});

test("the backups learn of the last commit within half a heartbeat", () => {
  for (const phase of PHASES) {
    const { world, send, msUntil } = settled();
    world.run(phase);
    send();
    const { end } = world.node("a").core.log;
    const ms = msUntil(() => world.node("b").core.commit === end);
    assertWithin(ms, 0, 60);
  }
});

test("a silent primary or backup is suspected within a tick of suspectMs", () => {
  for (const phase of PHASES) {
    for (const [victim, watcher] of ["ab", "ca"]) {
      const { world, pause, suspicions, msUntil } = settled();
      world.run(1000 + phase);
      pause(victim);
      const { config } = world.node(watcher).core;
      msUntil(() => suspicions(watcher) > 0);
      assertWithin(config.liveness.silence(world.node(victim).member, world.now), 500, 525);
    }
  }
});

test("a paused backup that a write waits for is still removed after 200 ms", () => {
  for (const phase of PHASES) {
    const { world, send, pause, msUntil } = settled();
    world.run(phase);
    pause("c");
    send();
    const ms = msUntil(() => !world.members("a").includes("c"));
    assertWithin(ms, 200, 240);
  }
});

test("a node that is paused between ticks, for however long, suspects no peer when it resumes", () => {
  for (const suspectMs of [300, 500]) {
    for (const pauseMs of [150, 250, 350, 450, 550, 2000]) {
      for (const phase of PHASES.slice(0, sample(2, PHASES.length))) {
        for (const id of "ab") {
          const { world, send, pause, suspicions } = settled({ suspectMs });
          world.run(phase);
          if (id === "a") send();
          const resume = pause(id);
          world.run(pauseMs);
          resume();
          assert.is(suspicions(id), 0, `${id}, paused for ${pauseMs} ms at ${phase} of ${suspectMs}`);
        }
      }
    }
  }
});

test("a sleeping primary wakes for the end of a session", () => {
  for (const phase of PHASES) {
    const { world, msUntil } = settled();
    const since = world.now;
    open(world, "a", 2000 + phase);
    msUntil(() => pathCount(world, "a", "sessionExpired") > 0);
    assertWithin(world.now - since - phase, 2000, 2030);
  }
});

test("a sleeping primary wakes for a deadline that a command has just set", () => {
  for (const phase of PHASES) {
    let deadline: number | undefined;
    const world = new CoreCluster([..."abc"], {}, undefined, {}, () => ({ ...tally(), nextDeadline: () => deadline }));
    world.until("a serves", () => world.node("a").core.acceptsRequests);
    const { send, msUntil } = settled({}, world);
    const { log } = world.node("a").core;
    world.run(phase);
    send();
    const { time, seqno } = log.entry(log.end);
    deadline = time + 25;
    msUntil(() => log.end > seqno);
    assertWithin(log.entry(seqno + 1).time - deadline, 0, 20);
  }
});

test("a sleeping primary wakes to run a subscribed query that reads the time", () => {
  const runs: number[] = [];
  const query = (_body, time, _scope, _onThrown, onTimeRead) => {
    onTimeRead();
    runs.push(time);
    return new Uint8Array(1);
  };
  const access = () => ({ needs: [], grows: false });
  const world = new CoreCluster([..."abc"], {}, undefined, {}, () => ({ ...tally(), query, access }));
  world.until("a serves", () => world.node("a").core.acceptsRequests);
  settled({}, world);
  const message = { type: "subscribe", xid: 99, known: fingerprintOf(new Uint8Array(1)), body: new Uint8Array(1) };
  world.step("a", { type: "client", client: 1, message });
  world.run(3000);
  assert.ok(runs.length > 5);
  for (let i = 2; i < runs.length; i++) assertWithin(runs[i] - runs[i - 1], 250, 275);
});

test.run();
