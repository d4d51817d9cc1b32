import { setTimeout as sleep } from "node:timers/promises";

export async function until(check) {
  for (const end = Date.now() + 180_000; !(await check()); await sleep(10))
    if (Date.now() > end) throw new Error(`never true: ${check}`);
}
