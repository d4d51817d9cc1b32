// Many adds at once, bulk calls, and a cluster that runs version 1 of the machine.

import { Buffer } from "node:buffer";
import * as assert from "uvu/assert";
import { capture } from "../../../src/services/jobs/client/values.ts";
import { rejection } from "../../harness/rejection.ts";
import { test } from "../../harness/virtual-time.ts";
import { start } from "./cluster.ts";
import type { Loose } from "./support.ts";

const range = (length: number) => Array.from({ length }, (_, n) => n);
const codes = (calls: Promise<unknown>[]) =>
  Promise.all(calls.map((call) => call.then(() => "ok").catch((error) => error.code ?? error)));
/** An id that the cluster makes begins with the index of its log entry. */
const entryOf = ({ id }) => Number.parseInt(id.slice(1), 10);

test("thousands of adds at once share log entries", async () => {
  await using world = await start();
  const jobs = await world.connect();
  const added = await Promise.all(range(3000).map((n) => jobs.add("q", n)));
  assert.equal([(await jobs.counts("q")).waiting, new Set(added.map(entryOf)).size], [3000, 4]);
});

test("calls that wait their turn keep their order and their data", async () => {
  await using world = await start();
  const jobs = await world.connect({ maxOutstanding: 4 });
  const data: Loose = {};
  const calls = range(30).map((n) => {
    Object.assign(data, { n, bytes: n % 7 === 1 && Buffer.of(n) });
    return jobs.add("q", data, { key: "k", id: `${n}`, ...(n % 5 === 0 && { timeoutMs: 60_000 }) });
  });
  const ran: number[] = [];
  jobs.work("q", (job) => Buffer.of(ran.push(job.data.n)));
  await Promise.all([...calls, jobs.cancel("q", "29"), jobs.result("q", "28")]);
  assert.equal(ran, range(29));
});

test("no later call about its queue overtakes `addMany`, and those about other queues do not wait for it", async () => {
  await using world = await start();
  const jobs = await world.connect();
  // The first list also has to open the session.
  for (const length of [2, 2, 2500]) {
    const list = () =>
      jobs.addMany(
        "q",
        range(length).map((data) => ({ data })),
      );
    const calls = [list(), jobs.add("q", 0), list(), jobs.add("q", 0), jobs.add("other", 0)];
    const late = [jobs.add("q", 0, { id: "late" }), jobs.cancel("q", "late"), jobs.remove("q", "late")];
    const entries = (await Promise.all(calls)).flat().map(entryOf);
    const other = entries.pop();
    assert.ok(
      entries.every((entry, index) => entry >= (entries[index - 1] ?? 0)),
      `lists of ${length}`,
    );
    if (length > 2) assert.ok(other < entries[length - 1]);
    assert.equal(await Promise.all(late), [{ id: "late", added: true }, true, true]);
  }
});

test("an add is never refused for the sake of those made with it", async () => {
  await using world = await start();
  const jobs = await world.connect();
  await jobs.configure("q", { maxWaiting: 3 });
  const adds = [{}, { id: "a" }, { attempts: 0 }, {}, {}, { id: "a" }].map((options) => jobs.add("q", 0, options));
  assert.equal(await codes(adds), ["ok", "ok", "InvalidInput", "ok", "QuotaExceeded", "ok"]);
});

test("in an outage, waiting adds are bounded, and end by their time limit, their signal or `close`", async () => {
  await using world = await start();
  await world.cluster.kill("a");
  const jobs = await world.connect({ lazy: true, maxOutstanding: 1, timeoutMs: 5 });
  const controller = new AbortController();
  const patient = codes(
    [{}, {}, { signal: controller.signal }].map((more) => jobs.add("q", 0, { timeoutMs: Infinity, ...more })),
  );
  controller.abort("why");
  const data = new Uint8Array(130_000);
  assert.equal([...new Set(await codes(range(520).map(() => jobs.add("q", data))))], ["Timeout", "Overloaded"]);
  assert.is((await rejection(jobs.add("q", data), "Timeout")).outcomeUnknown, false);
  await jobs.close();
  assert.equal(await patient, ["Closed", "Closed", "why"]);
});

test("`addMany` checks all jobs first, and says how far it came", async () => {
  await using world = await start({ maxBodyBytes: 16_384 });
  const jobs = await world.connect();
  const list = range(1500).map((data) => ({ data, id: `${data}` }));
  assert.is((await rejection(jobs.addMany("q", [...list, { data: 0, id: "" }]), "InvalidInput")).data.index, 1500);
  assert.equal([await jobs.addMany("q", []), await jobs.queues()], [[], []]);
  await jobs.configure("q", { maxWaiting: 700 });
  const { length } = (await rejection(jobs.addMany("q", list), "QuotaExceeded")).data.added as Loose;
  await jobs.configure("q", { maxWaiting: null });
  const expected = list.map(({ id, data }) => ({ id, added: data >= length }));
  assert.equal(await jobs.addMany("q", list), expected);
  assert.equal([await jobs.cancelAll("q", "waiting"), await jobs.retryAll("q", "cancelled")], [1500, 1500]);
});

test("an idle worker of the adding client calls right behind the add, but not while that is in vain", async () => {
  await using world = await start();
  const jobs = await world.connect();
  jobs.work("q", ({ token }) => Number(token >> 24n));
  await jobs.result("q", (await jobs.add("q", 0)).id);
  await jobs.add("other", 0);
  const adding = jobs.add("q", 0);
  await null;
  const [added, marker] = await Promise.all([adding, jobs.add("other", 0)]);
  assert.ok(((await jobs.result("q", added.id)) as number) < entryOf(marker));

  await jobs.pause("q");
  const entries: number[] = [];
  for (const n of range(40)) entries.push(entryOf(await jobs.add("q", n)));
  assert.ok(entries[39]! - entries[0]! < 50);
});

test("data far beyond the limit is refused before all of it is read", () => {
  const last = {
    get name(): string {
      throw new Error("it was read");
    },
  };
  for (const first of [new Array(5000).fill(1), "x".repeat(5000), new Uint8Array(5000)])
    assert.throws(() => capture([first, last], "the data", 1000), /has more than 2000 bytes, and the limit is 1000/);
  assert.throws(() => capture(new Uint8Array(1000), "the data", 1000), /has 1003 bytes/);
});

test.run();
