// Programs with `exitOnStop` that get their signal during `open` or under a lock.
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";
import { paceClock } from "../../harness/paced-clock.ts";
import { openPatiently as open } from "./open.ts";

const [data, mode] = process.argv.slice(2);
const tell = (event) => console.log(JSON.stringify({ event }));
const aborted = ({ signal }) => new Promise((resolve) => signal.addEventListener("abort", resolve));

const PROGRAMS = {
  async "awaits a request"() {
    const app = await open({ data, exitOnStop: true });
    await app.locks.request("a", (lock) => {
      tell("ready");
      return aborted(lock);
    });
  },
  async "passes a term's signal to a timer"() {
    const app = await open({ data, exitOnStop: true });
    for await (const { signal } of app.locks.elect("a")) {
      tell("ready");
      await sleep(1e6, 0, { signal });
    }
  },
  async "closes the handle itself"() {
    process.once("SIGTERM", () => app.close().then(() => process.exit()));
    const app = await open({ data, exitOnStop: true });
    await app.locks.request("a", async (lock) => {
      tell("ready");
      await aborted(lock);
      await sleep(500);
      tell("ended");
    });
  },
  async "closes its election itself"() {
    process.once("SIGTERM", () => election.close());
    const app = await open({ data, exitOnStop: true });
    const election = app.locks.elect("a");
    for await (const term of election) {
      tell("ready");
      await aborted(term);
      await sleep(500);
      tell("ended");
    }
  },
  async "skips what fails"() {
    const app = await open({ data, exitOnStop: true });
    await app.locks.request("a", async (lock) => {
      await app.kv.put({ key: "cursor", value: "0" });
      tell("ready");
      await sleep(1e6, 0, { signal: lock.signal }).catch(() => {});
      const write = { key: "cursor", value: "1" };
      const calls = [app.kv.put(write), app.commit({ holding: [lock], writes: [write] }), app.jobs.add("q", 0)];
      // A loop that could still read its cursor would repeat the work that it cannot record.
      calls.push(app.kv.get("cursor"));
      for (const { reason } of await Promise.allSettled(calls)) tell(reason?.code ?? "answered");
    });
  },
  async "retries without a pause"() {
    const app = await open({ data, exitOnStop: true });
    const { kv, jobs, locks } = app;
    const calls = [
      () => kv.get("k"),
      () => kv.put({ key: "k", value: "" }),
      () => jobs.add("q", 0),
      () => app.commit({ writes: [{ key: "k", value: "" }] }),
      () => locks.request("b", () => {}),
      () => locks.acquire("b"),
      () => locks.requestAll(["b", "c"], () => {}),
      () => locks.runOnce("b", { ttlMs: 1000 }, () => {}),
      () => locks.singleFlight("b", { ttlMs: 1000 }, () => 0),
    ];
    await locks.request("a", async (lock) => {
      tell("ready");
      await aborted(lock);
      let isOver = false;
      const loops = calls.map(async (call) => {
        while (!isOver) await call().catch(() => {});
      });
      await sleep(100);
      isOver = true;
      await Promise.all(loops);
      tell("ended");
    });
  },
  async "asks for the drain"() {
    const app = await open({ data, exitOnStop: () => app.close({ drainLocks: true }) });
    await app.locks.request("a", async (lock) => {
      tell("ready");
      await aborted(lock);
      await app.commit({ holding: [lock], writes: [{ key: "k", value: "under the lock" }] });
    });
  },
  async "opts out of the drain"() {
    const app = await open({ data, exitOnStop: () => void app.close({ drainLocks: false }) });
    await app.locks.request("a", { lockDelayMs: 60_000 }, () => {
      tell("ready");
      return new Promise(() => {});
    });
  },
  async "sends the guide's batch"() {
    const { sendBatch } = await import(pathToFileURL(`${data}.mts`).href);
    const app = await open({ data, exitOnStop: true });
    const draining = aborted(await app.locks.acquire("other"));
    await Promise.all([..."abcdef"].map((value) => app.kv.put({ key: `outbox/${value}`, value })));
    await sendBatch(app, async (mail) => {
      tell(mail);
      if (mail !== "c") return;
      tell("ready");
      await draining;
    });
  },
  async "is cut off"() {
    const app = await open({ data, exitOnStop: true, sessionTtlMs: 600_000 });
    await app.locks.request("a", { lockDelayMs: 60_000 }, ({ signal }) => {
      tell("ready");
      return sleep(1e6, 0, { signal });
    });
  },
  async "opens beside a listener"() {
    process.on("SIGTERM", () => {});
    await open({ data, exitOnStop: true, observer: () => tell("ready") });
  },
  async "opens while busy"() {
    process.on("SIGINT", () => {});
    const block = () => process.stdout.write('{"event":"ready"}\n', () => Atomics.wait(new Int32Array(memory), 0, 0));
    const memory = new SharedArrayBuffer(4);
    await open({ data, exitOnStop: true, observer: block });
  },
  async "opens after the signal"() {
    const first = await open({ data: `${data}-first`, exitOnStop: true });
    // No option lengthens the grace period of a signal, and a slow machine would use it up for the second open.
    paceClock(1 / 10);
    await first.locks.request("a", async (lock) => {
      tell("ready");
      await aborted(lock);
      const late = await open({ data, exitOnStop: true });
      await late.jobs.add("q", 0, { id: "j", attempts: 1 });
      await new Promise((begun) =>
        late.jobs.work("q", () => {
          begun();
          return sleep(200);
        }),
      );
    });
  },
};
await PROGRAMS[mode]();
