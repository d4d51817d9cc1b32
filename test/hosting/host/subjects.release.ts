// A handle of `open` has no subject of its own, may name one, and gets the text of a bug, wherever its node runs.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { open } from "../../../mod.ts";
import { simulate } from "../../../src/entry/simulator.ts";
import { Child } from "../../harness/child.ts";
import { SECRET } from "../../kernel/auth/kit.ts";
import { getRuntime } from "../../runtimes.ts";
import desk, { seenBy } from "./subjects-machine.ts";

const machinesUrl = new URL("./subjects-machine.ts", import.meta.url);
const SEEN = ["ada ada ada ada", "undefined undefined undefined undefined", "a bug"];

for (const [place, options] of Object.entries({
  "the main thread": { thread: false },
  "its own thread": { thread: true, machinesUrl },
  "its own thread, with a secret": { thread: true, machinesUrl, secret: SECRET },
}))
  test(`a node in ${place}, and a process that shares its directory`, async () => {
    const data = mkdtempSync(join(tmpdir(), "viewstamp-subjects-"));
    try {
      await using app = await open({ data, machines: [desk], shared: true, observer() {}, ...options });
      assert.equal(await seenBy(app, "own"), SEEN);
      const other = new Child("other", getRuntime("node"), join(import.meta.dirname, "subjects-guest.ts"), [data]);
      assert.equal((await other.waitFor(({ event }) => event === "seen")).seen, SEEN);
      await other.exited;
    } finally {
      rmSync(data, { recursive: true });
    }
  });

test("the simulator passes the subject, and records it with the call", async () => {
  const report = await simulate({
    machine: desk,
    seeds: 3,
    rounds: 10,
    async workload({ client, random }) {
      const subject = random.pick(["ada", "bob", undefined]);
      assert.is(await client[random.pick(["who", "whose"])](0, subject && { subject }), subject);
    },
    check: ({ calls }) => calls.every(({ outcome, reply, subject }) => outcome !== "done" || reply === subject),
  });
  assert.ok(report.ok && report.calls > 0, report.text);
});

test.run();
