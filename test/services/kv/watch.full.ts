// On real processes: watchers' copies equal `list` after 10,000 writes, two failovers and a paused watcher.
import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { connect } from "../../../src/entry/client.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { Cluster } from "../../harness/cluster.ts";
import { commandFor } from "../../harness/program.ts";
import { HANG_MS, within } from "../../harness/within.ts";
import { root, thisRuntime } from "../../runtimes.ts";

const WRITES = 10_000;
const WRITERS = 32;
const PREFIX = "w/";

/** The copy that a watcher builds from its batches. */
class Copy {
  readonly entries = new Map();
  snapshots = 0;
  changes = 0;
  version = 0;
  #advanced = () => {};

  async follow(batches) {
    for await (const batch of batches) {
      if (batch.type === "snapshot") {
        this.snapshots++;
        this.entries.clear();
      } else {
        assert.ok(batch.changes[0].version > this.version, "a change comes twice or out of order");
        this.changes += batch.changes.length;
      }
      for (const change of batch.entries ?? batch.changes) {
        if ((change.value ?? null) === null) this.entries.delete(change.key);
        else this.entries.set(change.key, change);
      }
      this.version = batch.version;
      this.#advanced();
    }
  }

  async reach(version) {
    while (this.version < version) await new Promise((resolve) => (this.#advanced = resolve));
  }

  get sorted() {
    return [...this.entries.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  }
}

async function* jsonLines(input) {
  for await (const line of createInterface({ input })) yield JSON.parse(line);
}

test("watchers' copies equal list after 10,000 writes with two failovers and a paused watcher", async () => {
  const cluster = await Cluster.make({ nodes: 3 });
  await using _nodes = { [Symbol.asyncDispose]: () => cluster.dispose() };
  await cluster.start();
  const options = { cluster: cluster.urls, machine: kv, timeoutMs: HANG_MS, sessionTtlMs: HANG_MS };
  await using writer = await connect(options);
  await using reader = await connect(options);
  const [binary = "", ...before] = commandFor(thisRuntime(), join(root, "src/cli/main.ts"));
  const args = [...before, "watch", PREFIX, "--json", "--cluster", cluster.urls.join()];
  const paused = spawn(binary, args, { stdio: ["ignore", "pipe", "ignore"] });
  using _watcher = { [Symbol.dispose]: () => paused.kill("SIGKILL") };

  const copies = [new Copy(), new Copy()];
  const failed = Promise.all([
    copies[0].follow(reader.watch({ prefix: PREFIX })),
    copies[1].follow(jsonLines(paused.stdout)),
  ]);
  const allReach = (version) =>
    within(
      `the watchers reach ${version}`,
      Promise.race([failed, Promise.all(copies.map((copy) => copy.reach(version)))]),
    );
  await allReach((await writer.put({ key: `${PREFIX}first`, value: "" })).version);
  const changesBefore = copies[0].changes;

  let started = 0;
  let changes = 0;
  const write = async (number) => {
    const key = `${PREFIX}${(number * 7919) % 501}`;
    // Together the values exceed the history, so the paused watcher needs a new snapshot.
    const value = `${number}`.padEnd(2000);
    const isChange = number % 5 === 0 ? await writer.delete(key) : await writer.put({ key, value });
    if (isChange) changes++;
  };
  const writeUntil = (end) =>
    Promise.all(
      Array.from({ length: WRITERS }, async () => {
        while (started < end) await write(++started);
      }),
    );

  await writeUntil(1000);
  paused.kill("SIGSTOP");
  // The first primary dies. The second freezes with its connections open, so only silence shows that it is gone.
  const { primary: first } = await cluster.view(...cluster.ids);
  await writeUntil(3000);
  await Promise.all([writeUntil(4000), cluster.kill(first)]);
  await cluster.restart(first);
  const { primary: second } = await cluster.view(...cluster.ids);
  await writeUntil(6000);
  const writing = writeUntil(7000);
  cluster.node(second).pause();
  await writing;
  await cluster.view(...cluster.ids.filter((id) => id !== second));
  await writeUntil(9000);
  paused.kill("SIGCONT");
  await writeUntil(WRITES);
  await allReach((await writer.put({ key: `${PREFIX}last`, value: "" })).version);

  const listed = [];
  for (let page = { next: undefined }; listed.length === 0 || page.next !== undefined;) {
    page = await writer.list({ prefix: PREFIX, after: page.next });
    listed.push(...page.entries);
  }
  for (const copy of copies) assert.equal(copy.sorted, listed);
  assert.equal([copies[0].snapshots, copies[0].changes - changesBefore], [1, changes + 1]);
  assert.ok(copies[1].snapshots > 1, "the paused watcher got a new snapshot");
});

test.run();
