// The kernel runs a user's machine without any service, and nothing else enters its bundle.
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { build } from "esbuild";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { replicated } from "../../src/kernel/machine/replicated.ts";
import { kernelMachine } from "../../src/kernel/machine/system.ts";
import { featureLevel, NEWEST_FEATURE_LEVEL } from "../../src/kernel/protocol/machine-versions.ts";
import { ReplicatedState } from "../../src/kernel/rsm/state/state.ts";
import { systemEnvironment } from "../../src/kernel/time/environment.ts";
import { onPacedClock } from "../harness/paced-clock.ts";
import { bundleFolder, FOR_NODE } from "../harness/program.ts";
import { until } from "../harness/until.ts";
import { counterBy } from "./counter.ts";

const PROGRAM = "test/kernel/counter.ts";

const outfile = join(bundleFolder(), "counter.mjs");
const options = { ...FOR_NODE, packages: "bundle", metafile: true };
const { metafile } = await build({ ...options, entryPoints: [PROGRAM], outfile });
const { startCounters, systemEnvironment: bundledEnvironment } = await import(pathToFileURL(outfile).href);

// The bundle has its own copy of the clock.
onPacedClock(test);
test.before(() => void Object.assign(bundledEnvironment, systemEnvironment));

/** Unlike a status, a backup shows the version of the system machine. */
function levelOf({ at, chunks }) {
  const state = new ReplicatedState(replicated([counterBy(1), kernelMachine()]));
  const restoration = state.restore(at);
  for (const chunk of chunks) restoration.chunk(chunk);
  restoration.finish();
  return featureLevel(state.versions);
}

const statusesOf = (replicas) => Promise.all(replicas.map((replica) => replica.status()));

test("the bundle has only the kernel, its setup, the memory transport and three libraries", () => {
  const isKernel = /^src\/(kernel\/|hosting\/setup\/|entry\/(kernel|typed-client)\.ts)/;
  const others = Object.keys(metafile.inputs).filter((path) => !isKernel.test(path));
  const named = others.map((path) => /node_modules\/([^/]+)/.exec(path)?.[1] ?? path);
  const transport = ["transports/builtin.ts", "transports/memory.ts"];
  assert.equal([...new Set(named)].sort(), ["@noble", "jose", PROGRAM, ...transport, "valibot"]);
});

test("a counter on three replicas loses no increment in a failover, at the newest feature level", async () => {
  await using world = await startCounters({ a: 1, b: 1, c: 1 });
  const { replicas, client } = world;
  assert.is(await client.increment(), 1);
  assert.is(levelOf(await world.backup()), NEWEST_FEATURE_LEVEL);
  const before = (await statusesOf(replicas)).find(({ role, active }) => role === "primary" && active);
  const pending = Array.from({ length: 20 }, () => client.increment());
  await replicas.find(({ id }) => id === before.id).stop();
  assert.equal(
    await Promise.all(pending),
    pending.map((_, index) => index + 2),
  );
  assert.is(await client.increment(), 22);
  assert.is(await client.read(), 22);
  const after = await statusesOf(replicas.filter(({ id }) => id !== before.id));
  assert.ok(after.some(({ role, vid }) => role === "primary" && vid > before.vid));
});

test("the check of results finds the replica whose counter differs", async () => {
  await using world = await startCounters({ a: 1, b: 1, c: 2 });
  await until("a divergence is reported", async () => {
    await world.client.increment();
    return (await statusesOf(world.replicas)).some(({ divergence }) => divergence !== undefined);
  });
});

test("the quota refuses a command without any service's policy", async () => {
  await using world = await startCounters({ a: 1 }, { maxStateBytes: 100_000 });
  let refusal: Error | undefined;
  await until("the quota is reached", async () => {
    refusal = await world.client.note("n".repeat(20_000)).catch((error) => error);
    return refusal !== undefined;
  });
  assert.is(refusal.code, "QuotaExceeded");
  assert.match(refusal.message, /reached its quota of 100000 bytes: machine counter takes \d+ KiB; delete data/);
});

test.run();
