// The law of test/services/locks/drain-law.test.ts with `exitOnStop`, real processes and real signals, on each runtime.
import { appendFileSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { DEFAULT_GRACE_MS } from "../../../src/kernel/client/last-writes.ts";
import { Random } from "../../../src/testing/simulator/world/random.ts";
import { Child } from "../../harness/child.ts";
import { needing, POSIX } from "../../harness/needs.ts";
import { within } from "../../harness/within.ts";
import { getRuntime, root } from "../../runtimes.ts";
import { assertLaw, generateStop, KINDS } from "../../services/locks/stops.ts";
import { clusterOf, newDirectory } from "./support.ts";

const PROGRAM = join(root, "test/hosting/host/stopping-copy.ts");
const FIRST_SEED = Number(process.env["VIEWSTAMP_SEED"] ?? 1);
const STOPS = 2;
/** A successor starts early, and waits for its directory. */
const dataWaitMs = 600_000;

const told = (copy, event) =>
  within(
    `${copy.name}: ${event}`,
    copy.waitFor((fact) => fact.event === event),
  );

/** Each starts the copies. `disturb` is called after the signal. */
const LAYOUTS = {
  async "one node"({ start, folder }) {
    const options = { data: join(folder, "data"), dataWaitMs };
    const old = start("old", options);
    await told(old, "open");
    const next = start("next", options);
    await told(next, "opening");
    return { old, next };
  },
  async "a shared directory"({ start, folder, random }) {
    const copies = [];
    for (const name of ["node", "client"]) {
      copies.push(start(name, { data: join(folder, "data"), shared: true }));
      await told(copies.at(-1), "open");
    }
    const [old, next] = random.shuffle(copies);
    return { old, next };
  },
  async "three instances, with a failover"({ start, folder, random }) {
    const cluster = await clusterOf("a", "b", "c");
    const copyOf = (id) => start(id, { id, cluster, data: join(folder, id), dataWaitMs });
    const [primary, old, next] = ["a", "b", "c"].map(copyOf);
    for (const copy of [primary, old, next]) await told(copy, "open");
    // The stopping copy takes a second node away, so the first must be back soon.
    await told(copyOf("a"), "opening");
    async function disturb() {
      await sleep(random.between(0, 1000));
      primary.signal("SIGKILL");
    }
    return { old, next, disturb };
  },
};

async function stop(layout, runtime, seed) {
  const random = new Random(seed).fork(`${layout} ${runtime}`);
  const plan = generateStop(random, DEFAULT_GRACE_MS, KINDS);
  const folder = newDirectory();
  mkdirSync(folder);
  const recordFile = join(folder, "record");
  const copies = [];
  function start(name, options) {
    copies.push(new Child(name, getRuntime(runtime), PROGRAM, [JSON.stringify({ options, plan, recordFile })]));
    return copies.at(-1);
  }
  try {
    const { old, next, disturb } = await LAYOUTS[layout]({ start, folder, random });
    old.say({ role: "hold" });
    await told(old, "hold");
    next.say({ role: "contend" });
    if (plan.isContendedEarly) await sleep(500);
    appendFileSync(recordFile, `${JSON.stringify({ at: Date.now(), event: "stop" })}\n`);
    old.signal(random.pick(["SIGTERM", "SIGINT"]));
    await disturb?.();
    assert.is((await within("the exit", old.exited)).code, 0, "the exit code");
    await told(next, "contend");
    const record = readFileSync(recordFile, "utf8").trim().split("\n").map(JSON.parse);
    assertLaw(plan, record, { slackMs: 20, exits: true });
    const hangs = plan.works.filter(({ ending }) => ending === "hangs");
    for (const { name } of hangs)
      assert.match(old.complaints, new RegExp(`whole grace period.*"${name}".*use acquire`));
  } catch (error) {
    error.message += `, on ${runtime} with VIEWSTAMP_SEED=${seed}`;
    for (const { name, complaints } of copies) error.message += `\n${name}: ${complaints}`;
    throw error;
  } finally {
    for (const copy of copies) copy.signal("SIGKILL");
    await Promise.all(copies.map(({ exited }) => exited));
  }
}

for (const layout of Object.keys(LAYOUTS))
  for (const runtime of ["node", "bun", "deno"])
    needing(test, POSIX)(`a lock has one holder through a stop of ${layout}, on ${runtime}`, async () => {
      for (let seed = FIRST_SEED; seed < FIRST_SEED + STOPS; seed++) await stop(layout, runtime, seed);
    });

test.run();
