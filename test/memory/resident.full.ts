// A full node in a container of 512 MiB leaves the application 128. Argument: a part of the titles to run.
import { test } from "uvu";
import * as assert from "uvu/assert";
import { LINUX, needing } from "../harness/needs.ts";
import { PATIENT_NODE } from "../harness/patient.ts";
import { applications, buildCurrent } from "./backlog.ts";

const MAX_RESIDENT_MIB = 384;
const WRITES = { bytes: 60_000, count: 2000 };
const built = buildCurrent();

const LOADS = {
  keys: (program) => program.ask("rewrite", WRITES),
  async jobs(program) {
    const stored = await program.ask("fill", { queue: "later", bytes: WRITES.bytes, delayMs: 3_600_000 });
    await program.ask("flow", { queue: "now", ...WRITES });
    return stored;
  },
};

for (const nodes of [1, 3]) {
  for (const [name, load] of Object.entries(LOADS)) {
    const title = `${name} in a cluster of ${nodes} fill the quota and are rewritten within the container`;
    if (!title.includes(process.argv[2] ?? "")) continue;
    needing(test, LINUX)(title, async () => {
      await using apps = await applications(nodes, PATIENT_NODE);
      await apps.start(built);
      const stored = await load(apps.programs.a);
      const text = `${stored} ${name}: ${Object.values(apps.programs).map((one) => one.peakMiB())} MiB resident`;
      console.log(text);
      assert.ok(stored * WRITES.bytes > 100e6 && apps.peakMiB() < MAX_RESIDENT_MIB, text);
    });
  }
}

test.run();
