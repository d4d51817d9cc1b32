import { setTimeout as sleep } from "node:timers/promises";
import { isTransient } from "../../../src/kernel/client/retry.ts";

export async function retried<Result>(call: () => Promise<Result>): Promise<Result> {
  for (; ; await sleep(100)) {
    try {
      return await call();
    } catch (error) {
      if (!isTransient(error, { SessionExpired: true, LockLost: true })) throw error;
    }
  }
}
