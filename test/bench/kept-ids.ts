// The memory of a million kept ids, and the longest entry that frees them. Run with `node --expose-gc`.
import { RETAINED_JOBS, RETAINED_MS } from "../../src/services/jobs/machine/limits.ts";
import { done, Replica } from "../services/jobs/support.ts";

const IDS = 1_000_000;
const replica = new Replica();
let added = 0;

function finish(count: number): void {
  for (const end = added + count; added < end; replica.advance(1000)) {
    const jobs = Array.from({ length: 1000 }, () => ({ id: `evt_${`${added++}`.padStart(32, "0")}` }));
    replica.run("addMany", { queue: "q", jobs });
    for (let taken = replica.work("1.1", 1000).jobs; taken.length > 0;)
      taken = replica.work(
        "1.1",
        1000,
        taken.map((job) => done(job)),
      ).jobs;
    replica.notices.length = 0;
  }
}

async function memory(): Promise<[real: number, counted: number]> {
  // Byte arrays are freed some time after the collection that finds them.
  for (let round = 0; round < 3; round++) {
    globalThis.gc?.();
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return [heapUsed + arrayBuffers, replica.state.bytes];
}

finish(RETAINED_JOBS);
const before = await memory();
const began = process.cpuUsage();
finish(IDS);
const { user } = process.cpuUsage(began);
const [real, counted] = (await memory()).map((bytes, index) => ((bytes - before[index]) / IDS).toFixed(1));
console.log(`a kept id takes ${real} bytes and counts ${counted}; a job took ${(user / IDS).toFixed(1)} µs of CPU`);
replica.date += RETAINED_MS.done;
let [ticks, longest] = [0, 0];
for (; replica.deadline <= replica.date; ticks++) {
  const start = process.cpuUsage();
  replica.machine.tick(replica.state, { now: 0, date: replica.date, viewstamp: { vid: 1, seqno: 0 }, notify() {} });
  longest = Math.max(longest, process.cpuUsage(start).user);
}
console.log(`${ticks} ticks free them, and the longest takes ${(longest / 1000).toFixed(1)} ms of CPU`);
