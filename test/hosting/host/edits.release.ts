// What a node does when a machine was edited without a new version. edits.full.ts generates such histories.

import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { verify } from "../../../src/cli/offline/verification.ts";
import { fileDisk } from "../../../src/kernel/storage/file/disk.ts";
import { runAsync } from "../../../src/kernel/storage/steps.ts";
import { cleanUp, viewstamp } from "../../cli/support.ts";
import { PATIENT_NODE } from "../../harness/patient.ts";
import { rejection } from "../../harness/rejection.ts";
import { until } from "../../harness/until.ts";
import { root } from "../../runtimes.ts";
import original, { priced } from "./priced.ts";
import { closeAll, clusterOf, hasMembers, newDirectory, opened } from "./support.ts";

const edited = priced(() => 30);
const shop = (data, machine, more = {}) => opened({ data, machines: [machine], ...PATIENT_NODE, ...more });
const reportsOf = (app) => app.events.map(({ text = "" }) => text).filter((text) => text.includes("other results"));
const verified = (data) => runAsync(verify(fileDisk(data), () => {}));
const previousIn = (data) => readdirSync(data).filter((name) => name.startsWith("previous-"));
const keys = Array.from({ length: 44 }, (_, n) => `${n}`);
/** Makes the state too large to be saved at a pause. */
const fill = (app) => Promise.all(keys.map((key) => app.kv.put({ key, value: new Uint8Array(100_000) })));

test.after.each(closeAll);
test.after(cleanUp);

/** The directory as a kill would leave it. */
function afterKill(data) {
  const copy = newDirectory();
  cpSync(data, copy, { recursive: true, filter: (path) => !/[/\\](mutex|(lock|owner|local)-[^/\\]*)$/.test(path) });
  return copy;
}

async function withReplay(machine, use) {
  const data = newDirectory();
  const first = await shop(data, machine);
  await fill(first);
  await first.close();
  const app = await shop(data, machine);
  await use(app.machines.shop);
  return afterKill(data);
}

test("a small state is saved when its commands pause, and nodes that join later do not replay them", async () => {
  const data = newDirectory();
  const app = await shop(data, original);
  await app.machines.shop.book(1);
  const { seqno } = (await app.node.status()).viewstamp;
  await until("a snapshot", async () => (await verified(data).catch(() => undefined))?.summary?.base.seqno >= seqno);
  const cluster = await clusterOf("a", "b", "c");
  const places = { a: afterKill(data), b: newDirectory(), c: newDirectory() };
  const [a] = await Promise.all(Object.keys(cluster).map((id) => shop(places[id], edited, { id, cluster })));
  await hasMembers(a, 3);
  assert.equal([await a.machines.shop.prices(), reportsOf(a)], [[25], []]);
  assert.is((await viewstamp("status", "--verify", "--cluster", cluster.a)).code, 0);
});

test("each member's last snapshot covers the command that was answered just before its stop", async () => {
  const cluster = await clusterOf("a", "b", "c");
  const places = Object.keys(cluster).map((id) => ({ id, cluster, data: newDirectory() }));
  const apps = await Promise.all(places.map((place) => shop(place.data, original, place)));
  await hasMembers(apps[0], 3);
  const client = await opened({ cluster, machines: [original] });
  await fill(client);
  await client.machines.shop.book(1);
  const { seqno } = (await apps[2].node.status()).viewstamp;
  for (const app of apps.reverse()) await app.close({ graceMs: 0 });
  for (const { id, data } of places) assert.ok((await verified(data)).summary.snapshot?.at.seqno >= seqno, id);
});

test("open rejects after a replay that writes other rows, and the option in its message accepts them", async () => {
  const data = await withReplay(original, (calls) => calls.book(1));
  const { message } = await rejection(shop(data, edited), "Diverged");
  assert.match(message, /were shop\.book\. Either machine "shop" was edited .* or a handler is not deterministic/);
  const acceptResultsThrough = Number(/acceptResultsThrough: (\d+)/.exec(message)[1]);
  const app = await shop(data, edited, { acceptResultsThrough });
  await app.machines.shop.book(2);
  const later = afterKill(data);
  const again = await shop(later, edited);
  assert.equal([await again.machines.shop.prices(), reportsOf(again)], [[30, 30], []]);
  await again.close();
  assert.is((await verified(later)).files.find(({ name }) => name === "progress").state, "sound");
});

test("a backup of a killed node is refused with edited code", async () => {
  const data = await withReplay(edited, (calls) => calls.book(1));
  const machine = join(root, "test/hosting/host/priced.ts");
  const { code, err } = await viewstamp("snapshot", "save", `${data}.backup`, "--data", data, "--machine", machine);
  assert.is.not(code, 0);
  assert.match(err, "gives other results than the node served");
});

test("recover refuses edited code, until it gets the flag that its message names", async () => {
  const data = await withReplay(edited, (calls) => calls.book(1));
  const recover = (...more) =>
    viewstamp("recover", data, "--force", "--machine", join(root, "test/hosting/host/priced.ts"), ...more);
  const { code, err } = await recover();
  assert.is.not(code, 0);
  assert.match(err, /nothing was changed.* machine "shop" was edited/);
  assert.is((await recover(.../--accept-results-through \d+/.exec(err)[0].split(" "))).code, 0);
  assert.equal(await (await shop(data, original)).machines.shop.prices(), [25]);
});

for (const fault of ["corrupt", "missing"])
  test(`after a ${fault} snapshot and a failed start, recover does not reprice the rows of the previous one`, async () => {
    const data = newDirectory();
    for (const [seat, machine] of [edited, edited, original].entries()) {
      await using app = await shop(data, machine);
      await app.machines.shop.book(seat);
    }
    const newest = readdirSync(data).find((name) => name.startsWith("snapshot-"));
    if (fault === "missing") rmSync(join(data, newest));
    else writeFileSync(join(data, newest), readFileSync(join(data, newest)).fill(1, 70, 80));
    await rejection(shop(data, original));
    const { code, err } = await viewstamp(
      "recover",
      data,
      "--force",
      "--machine",
      join(root, "test/hosting/host/priced.ts"),
    );
    assert.is(code, 0, err);
    assert.match(err, "needs the code that wrote it");
    assert.equal(await (await shop(data, original)).machines.shop.prices(), [30, 30, 25]);
  });

test("open rejects after a replay with other replies, and leaves the data to the old code", async () => {
  const data = await withReplay(original, (calls) => calls.book(1).then(() => calls.quote()));
  for (const shared of [false, true])
    assert.match((await rejection(shop(data, edited, { shared }), "Diverged")).message, "edited without a new version");
  const old = await shop(data, original);
  await old.close();
  assert.equal(reportsOf(old), []);
  assert.equal(await (await shop(data, edited)).machines.shop.prices(), [25]);
});

test("open names a handler that is not deterministic as a possible cause, and an option that accepts the replay", async () => {
  const random = priced(() => crypto.getRandomValues(new Uint32Array(1))[0]);
  const data = await withReplay(random, (calls) => calls.quote());
  const { message } = await rejection(shop(data, random), "Diverged");
  assert.match(message, /not deterministic, .* outside its state/);
  const acceptResultsThrough = Number(/acceptResultsThrough: (\d+)/.exec(message)[1]);
  assert.type(await (await shop(data, random, { acceptResultsThrough })).machines.shop.quote(), "number");
});

test("the previous snapshot goes after a large delete", async () => {
  const data = newDirectory();
  const options = { snapshotEveryBytes: 6 << 20 };
  for (const use of [fill, (app) => app.kv.put({ key: "k", value: "1" })]) {
    const app = await shop(data, original, options);
    await use(app);
    await app.close();
  }
  assert.ok(previousIn(data).some((name) => statSync(join(data, name)).size > 4 << 20));
  const app = await shop(data, original, options);
  await Promise.all(keys.map((key) => app.kv.delete(key)));
  await app.close();
  assert.equal(previousIn(data), []);
});

test.run();
