// What the default quota admits. The real machines store a sample, and the primary's own thresholds scale it up.

import { NOTHING_COUNTED } from "../../src/kernel/protocol/machine-memory.ts";
import { freeForWrites, freeInReserve, LONG_VALUES_SHARE, usageOf } from "../../src/kernel/quota/usage.ts";
import { coreOptionsOf } from "../../src/kernel/replica/setup/core-options.ts";
import { freeForJobs, withJobs } from "../../src/services/jobs/admission/free-quota.ts";
import { JobMemory, NO_JOBS } from "../../src/services/jobs/admission/job-memory.ts";
import { WORK_RESERVE } from "../../src/services/jobs/machine/quota/shares.ts";
import { LOCK_RESERVES } from "../../src/services/locks/machine/reserves.ts";
import { constantsOf } from "../house/figures.ts";
import { Driver } from "./driver.ts";

const MIB = 2 ** 20;
const SAMPLE = 100;
const OPEN_SHARE = constantsOf("src/hosting/host/settings.ts")("NODE_HEAP_SHARE");
const NODES = [512, 4096].flatMap((mib) =>
  Object.entries({ open: OPEN_SHARE, serve: 1 }).map(([name, share]) => ({
    title: `\`${name}\`, ${mib < 1024 ? `${mib} MiB` : `${mib / 1024} GiB`}`,
    ...coreOptionsOf({}, 1, (mib * MIB * share) / 2, mib * MIB),
  })),
);

const lock = { mode: "exclusive", how: "wait", owner: "", keep: false, ageMs: 0 };
const forJobs = (usage) => freeForJobs(usage, usage.jobs.backlogBytes, usage.jobs.idBytes);
const job = (bytes: number) => (driver, id) =>
  driver.call("viewstampJobs.add", { queue: "mail", id, data: "v".repeat(bytes), delayMs: 1e9 });
const key = (bytes: number) => (driver, key) => driver.call("kv.put", { key, value: "v".repeat(bytes) });
const ITEMS = [
  ["jobs with 100 bytes of data", forJobs, job(100)],
  ["jobs with 2 KiB of data", forJobs, job(2048)],
  ["keys with values of 100 bytes", freeForWrites, key(100)],
  ["keys with values of 2 KiB", freeForWrites, key(2048)],
  ["keys with values of 60 KiB", freeForWrites, key(60 * 1024)],
  [
    "held locks",
    (usage) => freeInReserve(usage, LOCK_RESERVES.requests, usage.reservedBytes),
    (driver, name) => driver.call("locks.acquire", { name, xid: Number(name), ...lock }),
  ],
];

function figuresOf({ machine: { memory } }) {
  const measured = { bytes: 0, reservedBytes: 0 };
  for (const { bytes, isReserved } of memory.measure()) {
    measured.bytes += bytes;
    if (isReserved) measured.reservedBytes += bytes;
  }
  return [memory.counted(), measured, new JobMemory(memory).figures()];
}

/** Rounded down to two digits. */
function countsOf(freeFor, add) {
  const driver = new Driver();
  const [before, after] = [1, 2].map(() => {
    for (let n = 0; n < SAMPLE; n++) add(driver, `${driver.number()}`.padStart(20, "0"));
    return figuresOf(driver);
  });
  return NODES.map(({ maxStateBytes, maxOutsideBytes }) => {
    const free = ([counted, measured, jobs]) =>
      freeFor(withJobs(usageOf(maxStateBytes, maxStateBytes / maxOutsideBytes, counted, measured), jobs));
    const count = (free([NOTHING_COUNTED, NOTHING_COUNTED, NO_JOBS]) * SAMPLE) / (free(before) - free(after));
    return (count - (count % 10 ** (Math.floor(Math.log10(count)) - 1))).toLocaleString("en");
  });
}

function table(corner: string, rows: string[][]) {
  const head = [corner, ...NODES.map(({ title }) => title)];
  return [head, head.map(() => "---"), ...rows].map((row) => `| ${row.join(" | ")} |`).join("\n");
}

export function sizingTables() {
  const inMiB = (bytesOf) => NODES.map((node) => `${(bytesOf(node) / MIB).toLocaleString("en")} MiB`);
  return [
    table(
      "one of these",
      ITEMS.map(([title, freeFor, add]) => [title, ...countsOf(freeFor, add)]),
    ),
    table("capacity for", [
      ["data on the heap", ...inMiB((node) => node.maxStateBytes)],
      ["or long values", ...inMiB((node) => node.maxOutsideBytes * LONG_VALUES_SHARE)],
      ["or jobs", ...inMiB((node) => node.maxOutsideBytes)],
      ["steps of begun jobs, above the quota", ...inMiB((node) => node.maxOutsideBytes * WORK_RESERVE.share)],
      ["locks, above the quota", ...inMiB((node) => node.maxStateBytes * LOCK_RESERVES.requests.share)],
    ]),
  ];
}
