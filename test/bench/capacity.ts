// How many keys, locks and jobs the default quota admits (docs/reference/limits.md).
import { HEAP_SHARES, RESERVES } from "../../src/protocol/heap-shares.ts";
import { Driver } from "../memory/driver.ts";

const SAMPLE = 2000;
const value = "v".repeat(100);
const lock = { mode: "exclusive", how: "wait", owner: "", keep: false, ageMs: 0 };

for (const [call, share, input] of [
  ["kv.put", 1, (key) => ({ key, value })],
  ["locks.acquire", 1 + RESERVES.lockRequests, (name) => ({ name, xid: Number(name), ...lock })],
  ["viewstampJobs.add", 3 / 4, () => ({ queue: "mail", data: value })],
]) {
  const driver = new Driver();
  for (let n = 1; n <= SAMPLE; n++) driver.call(call, input(`${n}`.padStart(20, "0")));
  const each = Math.round(driver.account().live / SAMPLE);
  const fit = (mib) => Math.floor((((mib * 2 ** 20) / 2) * HEAP_SHARES.lasting.state * share) / each);
  console.log(`${call}: ${each} bytes each, ${fit(512)} in 512 MiB, ${fit(4096)} in 4 GiB`);
}
