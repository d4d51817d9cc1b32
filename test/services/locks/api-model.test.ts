// The whole lock API, with several clients, against a plain model of it: generated programs, with the cache on and off.
//
//   VIEWSTAMP_SEED=7 VIEWSTAMP_MODEL_RUNS=1000 runs that many further programs of each kind.

import { test } from "uvu";
import type { LockClientOptions } from "../../../src/services/locks/client/options.ts";
import { fc, WITH_ERROR } from "../../harness/properties.ts";
import { sample } from "../../harness/seeds.ts";
import { ClientProgram } from "./model/client-program.ts";
import { ClusterRig } from "./model/cluster-rig.ts";
import { FakeServiceRig } from "./model/fake-service-rig.ts";
import { Model } from "./model/model.ts";
import type { Rig, RigOptions } from "./model/rig.ts";
import { CLIENTS, CROWDED, PLAIN, type Step, StepCommand, step } from "./model/steps.ts";

const FIXED_SEED = 20_261_123;
const furtherRuns = process.env["VIEWSTAMP_MODEL_RUNS"];

const caches: Readonly<Record<string, fc.Arbitrary<LockClientOptions["cache"]>>> = {
  off: fc.constant(false),
  on: fc.constantFrom({}, { size: 1 }, { size: 2, idleMs: 200 }, { idleMs: 50 }),
};

type MakeRig = (options: RigOptions) => Rig | Promise<Rig>;

/** How many steps and runs are enough to be told apart from luck, and few enough for every gate. */
const rigs: readonly { what: string; make: MakeRig; runs: number; steps: number }[] = [
  {
    what: "real clients and the real machine",
    make: (options) => new FakeServiceRig(options, [3, 100, Number.POSITIVE_INFINITY][options.seed % 3]!),
    runs: sample(4, 40),
    steps: 60,
  },
  {
    what: "a simulated cluster of three nodes",
    make: (options) => ClusterRig.make(options),
    runs: sample(1, 5),
    steps: 60,
  },
];

async function play(
  rig: Rig,
  cache: LockClientOptions["cache"],
  commands: Iterable<fc.AsyncCommand<Model, ClientProgram>>,
): Promise<void> {
  const model = new Model((name) => name === CROWDED && cache !== false);
  const program = new ClientProgram(rig, model);
  await fc.asyncModelRun(() => ({ model, real: program }), commands);
  await program.allPasses();
  for (let client = 0; client < CLIENTS; client++) await program.query(client);
  const finished = rig.finish();
  program.endCallbacks();
  await finished;
}

for (const { what, make, runs, steps } of rigs) {
  for (const [how, cache] of Object.entries(caches)) {
    const property = fc.property(
      fc.nat(),
      cache,
      fc.commands([step.map((one) => new StepCommand(one))], { maxCommands: steps, size: "max" }),
      async (seed, isCached, commands) =>
        play(await make({ seed, clients: CLIENTS, cache: isCached }), isCached, commands),
    );
    test(`generated programs match the model: ${what}, cache ${how}`, async () => {
      await fc.assert(property, { seed: FIXED_SEED, numRuns: runs, ...WITH_ERROR });
    });
    test(`further programs match the model: ${what}, cache ${how}`, async () => {
      await fc.assert(property, { numRuns: Number(furtherRuns ?? Math.ceil(runs / 2)), ...WITH_ERROR });
    });
  }
}

const plain = { ...PLAIN, how: "wait" } as const;

test("of two requests that give up together, neither unblocks the other (found by seed 137719686)", async () => {
  const shared = { ...plain, mode: "shared", names: [CROWDED] } as const;
  const impatient = { ...shared, timeoutMs: 10_000 };
  const requests = [shared, { ...impatient, mode: "exclusive" } as const, impatient];
  const rig = new FakeServiceRig({ seed: 0, clients: CLIENTS, cache: false }, 100);
  await play(rig, false, program(asking(requests), { do: "lapse", client: 0 }));
});

test("a lock granted at one hold limit while another is pending reports its full age (found by seed 71)", async () => {
  const short = { ...plain, maxHoldMs: 20_000 };
  const a = { ...plain, names: ["a"] };
  const b = { ...plain, names: ["b"] };
  const first = [asking([{ ...short, names: ["a"] }]), asking([a]), asking([{ ...short, names: ["b"] }, a, b])];
  const rig = await ClusterRig.make({ seed: 0, clients: CLIENTS, cache: false });
  await play(rig, false, program(...first, { do: "failOver" }, { ...asking([a]), crash: true }));
});

test("a lock granted after two consecutive holds end reports its full age (found by seed 72)", async () => {
  const permit = { ...plain, mode: "shared", names: ["pool"], permits: 1 } as const;
  const short = { ...permit, maxHoldMs: 20_000 };
  const rig = new FakeServiceRig({ seed: 0, clients: CLIENTS, cache: {} }, 100);
  await play(rig, {}, program(asking([{ ...plain, names: ["a"], maxHoldMs: 60_000 }]), asking([short, short, permit])));
});

function asking(requests: Extract<Step, { do: "ask" }>["requests"]): Extract<Step, { do: "ask" }> {
  return { do: "ask", client: 0, requests, inVain: false, crash: false };
}

function program(...steps: readonly Step[]): StepCommand[] {
  return steps.map((one) => new StepCommand(one));
}

test.run();
