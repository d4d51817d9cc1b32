/**
 * New connections take time: each node accepts them one by one, and a dial that was given up still takes its turn.
 * @module
 */
import type { Connection, Transport } from "../../../../src/kernel/protocol/transport.ts";
import type { Network } from "../../../../src/testing/simulator/world/network.ts";
import type { SimProcess } from "../../../../src/testing/simulator/world/process.ts";

/** As in the WebSocket transport. */
const DIAL_TIMEOUT_MS = 2000;

export function listenQueues(network: Network, acceptMs: number): (proc: SimProcess) => Transport {
  const freeAt = new Map<string, number>();
  const enqueue = (url: string): number => {
    if (network.listeningAt(url) === undefined) return 0;
    const { now } = network.world;
    freeAt.set(url, Math.max(freeAt.get(url) ?? 0, now) + acceptMs);
    return freeAt.get(url)! - now;
  };
  return (proc) => ({
    ...network.transport(proc),
    dial(url, handler) {
      let inner: Connection | undefined;
      let dialing: string | undefined = "the connection to open";
      const settle = (): void => {
        dialing = undefined;
        turn.cancel();
        deadline.cancel();
      };
      const close = (reason: string, abrupt?: boolean): void => {
        if (inner !== undefined) inner.close(reason, abrupt);
        else if (dialing !== undefined) proc.afterIteration(() => handler.closed({ refused: false, reason }));
        settle();
      };
      const deadline = proc.setTimer(handler.dialTimeoutMs ?? DIAL_TIMEOUT_MS, () => close("no answer", true));
      const turn = proc.setTimer(enqueue(url), () => {
        inner = network.transport(proc).dial(url, {
          opened() {
            settle();
            handler.opened();
          },
          received: (frame) => handler.received(frame),
          closed(closed) {
            settle();
            handler.closed(closed);
          },
        });
      });
      return {
        close,
        send: (frame) => inner?.send(frame),
        get dialing() {
          return dialing;
        },
        get queuedBytes() {
          return inner?.queuedBytes ?? 0;
        },
      };
    },
  });
}
