// Stored data holds the addresses and the date of the run that wrote it. These stand in for both.
import type { Transport } from "../../mod.ts";
import { memory } from "../../transports/memory.ts";
import type { Loose } from "../services/jobs/support.ts";

/** Serves every address in memory, by its port. `onListen` gets the HTTP handler of each node that starts. */
export function inMemory(onListen = (_fetch: Loose) => {}): Transport {
  const network = memory();
  const mapped = (url: string) => `memory://port-${new URL(url).port}`;
  return {
    dial: (url, handler) => network.dial(mapped(url), handler),
    listen: async (url, accept, options) => {
      onListen(options?.fetch);
      const listener = await network.listen(mapped(url), accept);
      return { url, close: () => listener.close() };
    },
  };
}

const realNow = Date.now;

/** Jobs come due and expire by the calendar, so a result must not depend on the day of the test. */
export function setDate(date: number): void {
  const start = performance.now();
  Date.now = () => date + Math.round(performance.now() - start);
}

export function restoreDate(): void {
  Date.now = realNow;
}
