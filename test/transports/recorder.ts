// The conformance suite's recorder, with listeners that are closed after each test.

import type { Connection, ConnectionHandler } from "../../src/kernel/protocol/transport.ts";
import { listen as startListening } from "../../src/testing/conformance/recorder.ts";

export {
  dial,
  echo,
  type Listening as Place,
  pair,
  pattern,
  Recorder,
} from "../../src/testing/conformance/recorder.ts";
export { assertSameBytes, within } from "../../src/testing/conformance/suite.ts";

const leftovers: (() => unknown)[] = [];

/** Done by the next `cleanUp`, however the test ends: what stays open would keep the process alive. */
export function afterwards(cleanup: () => unknown): void {
  leftovers.push(cleanup);
}

/** The hook after each test. */
export async function cleanUp(): Promise<void> {
  for (const cleanup of leftovers.splice(0)) await cleanup();
}

export async function listen(...args: Parameters<typeof startListening>) {
  const listening = await startListening(...args);
  afterwards(() => listening.listener.close());
  return listening;
}

/** A handler that sends every frame back and keeps none. */
export function bareEcho(connection: Connection): ConnectionHandler {
  return { opened: () => {}, received: (frame) => connection.send(frame), closed: () => {} };
}
