// The law: a TTL never ends before its true time, and while the host's clocks are sound it ends on time despite
// restarts. The TTL of an ordinary key or a result also counts reboots and moves, and only then relies on the date.

import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { startCore } from "../../../../src/kernel/client/core.ts";
import { defineMachine, query } from "../../../../src/kernel/machine/definitions/define.ts";
import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { CLIENT_SERVICES } from "../../../../src/services/app/services.ts";
import { withSystem } from "../../../../src/services/assembly/machines.ts";
import { kv } from "../../../../src/services/kv/machine.ts";
import { locks } from "../../../../src/services/locks/machine/machine.ts";
import { sample } from "../../../harness/seeds.ts";
import { tally } from "../../../harness/tally.ts";
import { Stage } from "./stage.ts";
import { PARTS } from "./visitor.ts";

const SEEDS = Number(process.env["VIEWSTAMP_SCENARIO_SEEDS"] ?? sample(1, 4));
/** The errors of two readings. */
const LOST_PER_START_MS = 62;
/** The dates' margin, and the error of their readings. */
const LOST_BY_DATE_MS = 2300;

type Faults = "none" | "reboots" | "dates" | "dates in one boot" | "dates at level 5";

const { kind, previous, migrate, ...borrowed } = kv;
const queries = { ...kv.queries, now: query(v.undefined(), (_state, _input, ctx) => ctx.now) };
const machines = [
  tally,
  kv,
  locks,
  defineMachine({ ...borrowed, name: "own", version: 1, queries, client: undefined }),
];

async function start(seed: number, nodes: number, level?: number) {
  const { rules: _, ...parts } = PARTS;
  const machine = () => replicated(withSystem(machines, level));
  const stage = new Stage(seed, { nodes, core: nodes === 1 ? { minCopies: 1 } : {} }, false, {
    ...parts,
    machine,
    replay: machine,
    connect: (transport, environment, cluster) =>
      startCore({ services: CLIENT_SERVICES, cluster, transport, environment, machines, sessionTtlMs: 300_000 }),
  });
  const host = { boots: 0, bootedAt: -5000, isHidden: false };
  for (const node of stage.cluster.nodes) {
    node.host.setClockRate(1);
    node.uptime = () => {
      const uptimeMs = Math.floor((stage.world.now - host.bootedAt) / 10) * 10;
      return host.isHidden
        ? undefined
        : { clockId: `${node.id} ${host.boots}`, isPerBoot: true, uptimeMs, errorMs: 10 };
    };
  }
  await stage.begin();
  const { core } = stage.visitor();
  const run = (...call) => stage.within(call[1], core.execute(...call), 20_000);
  const ask = (...call) => stage.within(call[1], core.ask(...call), 20_000);
  const restart = async (downMs: number, meanwhile = () => {}) => {
    if (nodes === 1 && stage.random.chance(0.5)) await stage.stop("a");
    else stage.kill(stage.ids);
    await stage.passes(downMs);
    meanwhile();
    stage.restart(stage.ids);
  };
  return { stage, host, run, ask, restart };
}

/** Each kind stores something with a TTL, and returns a function that tells whether it is still there. */
function kindsOf({ run, ask }, faults: Faults) {
  const keyBy = (name: string, fields: object) => async (key, ttlMs) => {
    await run("kv", name, { key, ttlMs, ...fields });
    return async () => (await ask("kv", "get", key)) !== undefined;
  };
  const claim = async (key, ttlMs) => {
    await run("locks", "once", { key, id: "first", ttlMs });
    return async () => !(await run("locks", "once", { key, id: "second", ttlMs: 1 }));
  };
  const flight = async (name, ttlMs) => {
    await run("locks", "joinFlight", { name, xid: 1, retry: true });
    await run("locks", "finishFlight", { name, xid: 1, value: new Uint8Array(1), ttlMs });
    await run("locks", "leaveFlight", { name, xid: 1 });
    return async () => (await ask("locks", "flightResult", { name })) !== undefined;
  };
  const dated = [
    keyBy("put", { value: "v" }),
    keyBy("increment", {}),
    keyBy("compareAndSet", { version: 0, value: "v" }),
    flight,
  ];
  if (faults === "dates at level 5") return [...dated, claim];
  const proved = [
    keyBy("put", { value: "v", neverEarly: true }),
    keyBy("increment", { neverEarly: true }),
    keyBy("compareAndSet", { version: 0, value: "v", neverEarly: true }),
    claim,
  ];
  return faults === "reboots" ? dated : faults === "dates" ? proved : [...dated, ...proved];
}

async function play(seed: number, nodes: number, faults: Faults): Promise<void> {
  const rig = await start(seed, nodes, faults === "dates at level 5" ? 5 : undefined);
  const { stage, host, restart } = rig;
  const { random, world } = stage;
  const anyHost = () => random.pick(stage.cluster.nodes).host;
  const setDate = () => anyHost().jumpWall(random.pick([-1e8, -3000, 3000, 1e8]));
  const suspend = async (ms: number) => {
    const one = anyHost();
    one.pause(true);
    await stage.passes(ms);
    one.resume();
  };
  const moveToOtherHost = () => {
    Object.assign(host, { boots: host.boots + 1, bootedAt: random.pick([world.now, host.bootedAt - 1e8]) });
    setDate();
  };
  const sound = [restart, restart, suspend, (ms) => stage.passes(ms)];
  const hostFaults =
    faults === "dates in one boot" ? [setDate] : [moveToOtherHost, () => (host.isHidden = !host.isHidden)];
  const unsound = [setDate, ...hostFaults].map((act) => (ms) => restart(ms, act));
  const reboot = (ms) => restart(2 * ms, () => Object.assign(host, { boots: host.boots + 1, bootedAt: world.now }));
  const areDatesRight = faults === "none" || faults === "reboots";
  const acts = [
    ...sound,
    ...(faults === "reboots" ? [reboot, reboot, reboot] : areDatesRight ? [] : [...unsound, setDate]),
  ];
  const lostMs = faults === "reboots" ? LOST_BY_DATE_MS : LOST_PER_START_MS;
  const stored = new Set();
  for (let step = 0; step < 25; step++) {
    const [ttlMs, sentAt] = [random.integer(500, 12_000), world.now];
    const isThere = await random.pick(kindsOf(rig, faults))(`key ${step}`, ttlMs);
    stored.add({ isThere, step, earliest: sentAt + ttlMs, latest: world.now + ttlMs });
    await random.pick(acts)(random.integer(10, 3000));
    for (const one of stored) {
      const lateMs = world.now - one.latest - lostMs * (step - one.step + 1);
      if (await one.isThere()) assert.ok(!areDatesRight || lateMs < 0, `seed ${seed}: ${lateMs} ms late`);
      else
        assert.ok(
          stored.delete(one) && world.now >= one.earliest - 1,
          `seed ${seed}: ${one.earliest - world.now} ms early`,
        );
    }
  }
}

test("TTLs on a single node end on time through stops, kills and suspensions", async () => {
  for (let seed = 1; seed <= SEEDS; seed++) await play(seed, 1, "none");
});

test("no TTL ends early through a wrong date while the host has not rebooted", async () => {
  for (let seed = 1; seed <= SEEDS; seed++) await play(seed, 1, "dates in one boot");
});

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** A node with a key, and how many hours of its TTL have passed. */
async function withKey(level?: number) {
  const rig = await start(1, 1, level);
  await rig.run("kv", "put", { key: "k", value: "v", ttlMs: 30 * DAY_MS });
  const setDate = (ms: number) => rig.stage.node("a").host.jumpWall(ms);
  return {
    ...rig,
    setDate,
    reboot: async (stepMs: number) => {
      await rig.restart(100, () => {
        rig.host.boots++;
        setDate(stepMs);
      });
      await rig.run("kv", "put", { key: "started", value: "" });
    },
    hours: async () => Math.round((30 * DAY_MS - (await rig.ask("kv", "getWithTtl", "k")).expiresInMs) / HOUR_MS),
  };
}

test("a date that returns from being behind is no outage, and the next rise is one", async () => {
  const { reboot, hours } = await withKey();
  for (const stepMs of [-DAY_MS, -HOUR_MS, HOUR_MS, DAY_MS + HOUR_MS]) await reboot(stepMs);
  assert.is(await hours(), 0);
  await reboot(DAY_MS);
  assert.is(await hours(), 24);
});

test("a date that was set back hides neither a shorter outage nor more than its step of a long one", async () => {
  const { stage, setDate, reboot, hours } = await withKey();
  for (const stepMs of [1000 * DAY_MS, -1000 * DAY_MS, -HOUR_MS]) {
    setDate(stepMs);
    await stage.passes(2000);
  }
  await reboot(10 * HOUR_MS);
  assert.is(await hours(), 9);
  await reboot(2 * HOUR_MS);
  assert.is(await hours(), 11);
});

test("an uptime that has gone back caps no outage", async () => {
  const { stage, host, restart, setDate, hours } = await withKey();
  await restart(100, () => {
    host.bootedAt = stage.world.now;
    setDate(DAY_MS);
  });
  assert.is(await hours(), 24);
});

test("at feature level 6 the date alone measures an outage, and results do not count it", async () => {
  const rig = await withKey(6);
  const isThere = await kindsOf(rig, "reboots").at(-1)("result", HOUR_MS);
  await rig.restart(100, () => rig.setDate(DAY_MS));
  assert.equal([await rig.hours(), await isThere()], [24, true]);
});

test("keys and results count reboots by the date, and end neither early nor more than its margin late", async () => {
  for (let seed = 1; seed <= SEEDS; seed++) await play(seed, seed % 4 === 0 ? 3 : 1, "reboots");
});

test("a rise of the date is no outage if the nodes had not agreed on it when the key was written", async () => {
  const { stage, host, run, ask, restart } = await start(1, 3);
  const shiftDates = (sign: number) => {
    for (const [at, node] of stage.cluster.nodes.entries()) node.host.jumpWall(sign * at * 1e7);
    host.boots++;
  };
  await restart(60_000, () => shiftDates(1));
  await run("kv", "put", { key: "k", value: "v", ttlMs: 40_000 });
  await restart(100, () => shiftDates(-1));
  assert.ok((await ask("kv", "getWithTtl", "k")).expiresInMs > 30_000);
  await restart(60_000, () => host.boots++);
  assert.is(await ask("kv", "get", "k"), undefined);
});

test("no claim and no neverEarly key ends early through wrong dates, other hosts, a hidden uptime and other primaries", async () => {
  for (let seed = 1; seed <= SEEDS; seed++)
    for (const faults of ["dates", "dates at level 5"] as const) await play(seed, seed % 4 === 0 ? 3 : 1, faults);
});

test("ctx.now and a machine that builds on kv count no downtime", async () => {
  const { run, ask, restart } = await start(1, 1);
  for (const machine of ["kv", "own"]) await run(machine, "put", { key: "k", value: "v", ttlMs: 100_000 });
  await restart(60_000);
  const [counted, own] = [await ask("kv", "getWithTtl", "k"), await ask("own", "getWithTtl", "k")];
  assert.is(Math.round((own.expiresInMs - counted.expiresInMs) / 1000), 60);
  assert.ok((await ask("own", "now")) < 30_000);
});

test("no uptime is logged below feature level 5", async () => {
  const { stage } = await start(1, 1, 4);
  assert.is(stage.node("a").core.state.uptime, undefined);
});

test.run();
