import { testWithSockets } from "../harness/virtual-time.ts";
import { HANG_MS } from "../harness/within.ts";

/** Socket.IO gives other servers so much real time to respond, and has no option for that. `test` extends it. */
export const RESPONSE_MS = 5000;

/** Socket.IO never clears the timer of a broadcast with acknowledgements, which would keep the process for minutes. */
export const test = (name: string, body: () => unknown) =>
  testWithSockets(name, async () => {
    const { setTimeout: set } = globalThis;
    globalThis.setTimeout = (run, ms, ...rest) =>
      ms === RESPONSE_MS || ms === HANG_MS ? set(run, HANG_MS, ...rest).unref() : set(run, ms, ...rest);
    await Promise.try(body).finally(() => (globalThis.setTimeout = set));
  });
test.run = testWithSockets.run;
