// The stores of this release and of 0.16.0, which has no streams, while a cluster upgrades and rolls back.
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import * as current from "../../mod.ts";
import { fileStorage } from "../../src/kernel/storage/file.ts";
import { PATIENT_CLIENT, PATIENT_NODE } from "../harness/patient.ts";
import { freePorts } from "../harness/ports.ts";
import { until } from "../harness/until.ts";
import { buildRelease } from "./release.ts";

const old = await buildRelease("0.16.0");
const fresh = { ...current, fileStorage };

const counterOf = ({ defineMachine, command, query }) =>
  defineMachine({
    name: "counter",
    version: 1,
    init: () => ({ count: 0 }),
    commands: { add: command(v.undefined(), (state) => ++state.count) },
    queries: { count: query(v.number(), ({ count }) => count) },
  });

test("mounted stores follow every mix of nodes, and agree whenever all nodes are new", async () => {
  const folder = mkdtempSync(join(tmpdir(), "viewstamp-stores-"));
  const ports = await freePorts(3);
  const cluster = Object.fromEntries(["a", "b", "c"].map((id, at) => [id, `ws://127.0.0.1:${ports[at]}`]));
  const nodes = new Map();
  const start = async (id: string, release) => {
    await nodes.get(id)?.stop();
    const storage = release.fileStorage(join(folder, id));
    const options = { id, cluster, storage, machine: counterOf(release), observer() {}, ...PATIENT_NODE };
    nodes.set(id, await release.startReplica(options));
  };
  const whole = () =>
    until("the nodes agree", async () => {
      const all = await Promise.all([...nodes.values()].map((node) => node.status()));
      return all.every(({ active, members }) => active && members.length === 3);
    });
  const connect = (release) =>
    release.connect({ cluster: Object.values(cluster), machine: counterOf(release), ...PATIENT_CLIENT });
  try {
    for (const id of "abc") await start(id, old);
    await whole();
    await using page = await connect(fresh);
    await using oldPage = await connect(old);
    const [patched, one, other, oldStore] = [...[0, 1, 2].map((at) => page.count.store(at)), oldPage.count.store(0)];
    const shownBy = (store) => store.getSnapshot().value;
    const looks = [];
    for (const store of [patched, one, other, oldStore])
      store.subscribe(() => looks.push([patched, one, other].map(shownBy)));

    const check = async (haveStreams: boolean) => {
      const count = await oldPage.add();
      await one.sync();
      assert.equal([patched, one, other].map(shownBy), [count, count, count]);
      looks.length = 0;
      await page.add(undefined, { optimistic: (update) => update(patched, (value) => value + 1) });
      assert.equal([patched, one, other].map(shownBy), [count + 1, count + 1, count + 1]);
      assert.ok(looks.every(([value]) => value === count + 1));
      if (haveStreams) assert.ok(looks.every(([, first, second]) => first === second));
      await until("the old page has the write", () => shownBy(oldStore) === count + 1);
    };
    await check(false);
    for (const release of [fresh, old])
      for (const id of "abc") {
        await start(id, release);
        await whole();
        await check(release === fresh && id === "c");
      }
  } finally {
    await Promise.all([...nodes.values()].map((node) => node.stop()));
    rmSync(folder, { recursive: true, force: true });
  }
});

test.run();
