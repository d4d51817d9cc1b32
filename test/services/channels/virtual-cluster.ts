// Real nodes and clients of kv in virtual time, so that an outage can outlast the messages.

import { resolveSetup, startDriver } from "../../../src/hosting/setup/node-code.ts";
import { connectClient } from "../../../src/kernel/client/connect.ts";
import { memoryStorage } from "../../../src/kernel/storage/memory.ts";
import { CLIENT_SERVICES } from "../../../src/services/app/services.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { VirtualClock } from "../../harness/virtual-clock.ts";

export class VirtualCluster {
  clock;
  ids;
  running = new Map();
  #options;
  #urls;
  storages = {};
  #listeners = new Map();
  #clients = [];

  constructor({ nodes = 1, seed = 1, ...options } = {}) {
    this.clock = new VirtualClock({ seed, start: Date.UTC(2030, 0) });
    this.ids = ["a", "b", "c"].slice(0, nodes);
    this.#urls = Object.fromEntries(this.ids.map((id) => [id, `memory://${id}`]));
    this.#options = { machine: kv, cluster: this.#urls, suspectMs: 4000, snapshotEveryBytes: 8000, ...options };
  }

  /** Lets time pass until the promise settles. */
  async run(promise) {
    let isSettled = false;
    void Promise.allSettled([promise]).then(() => (isSettled = true));
    for (let ms = 1; !isSettled; ms++) {
      if (ms > 1000) throw new Error("a wait did not end");
      await this.clock.advance(ms);
    }
    return promise;
  }

  /** Starts every node that is down. */
  async start() {
    for (const id of this.ids.filter((one) => !this.running.has(one))) {
      const storage = (this.storages[id] ??= memoryStorage());
      const setup = resolveSetup({ ...this.#options, id, storage, transport: this.transport() });
      this.running.set(id, await this.run(startDriver({ ...setup, environment: this.clock })));
    }
    return this;
  }

  async end(how: "kill" | "stop", ids = this.ids) {
    await this.run(Promise.all(ids.map((id) => this.running.get(id)?.[how]())));
    for (const id of ids) this.running.delete(id);
  }

  async primary() {
    const [first] = this.running.values();
    return (await this.run(first?.status()))?.primary ?? "a";
  }

  /** `cut(true)` takes the client off the network, and `delay(ms)` sets how long each frame takes to reach it. */
  async connect(options = {}) {
    const transport = this.transport();
    const common = { cluster: this.#urls, machine: kv, environment: this.clock, silenceMs: 4000 };
    const client = await this.run(connectClient({ ...common, services: CLIENT_SERVICES, transport, ...options }));
    this.#clients.push(client);
    return { client, cut: transport.cut, delay: transport.delay };
  }

  async [Symbol.asyncDispose]() {
    await this.run(Promise.all(this.#clients.map((client) => client.close())));
    await this.end("kill");
  }

  /** Every event takes a millisecond, unless it is delayed. */
  transport() {
    const later = (event) => this.clock.at(this.clock.now() + 1, event);
    const closers = new Set();
    let isCut = false;
    let delayMs = 1;
    const dial = (url, dialer) => {
      const listener = this.#listeners.get(url);
      const handlers = [dialer];
      let arrival = 0;
      const close = () => {
        closers.delete(close);
        listener?.closers.delete(close);
        later(() => handlers.splice(0).map((one) => one.closed({ reason: "closed", refused: listener === undefined })));
      };
      const endTo = (side) => ({
        queuedBytes: 0,
        close,
        send: (frame) => {
          const copy = frame.slice();
          const receive = () => handlers[side]?.received(copy);
          if (side === 1) return later(receive);
          // Frames keep their order when the delay shrinks.
          arrival = Math.max(arrival, this.clock.now() + delayMs);
          this.clock.at(arrival, receive);
        },
      });
      closers.add(close);
      later(() => {
        if (isCut || listener === undefined || this.#listeners.get(url) !== listener) return close();
        listener.closers.add(close);
        handlers.push(listener.accept(endTo(0)));
        for (const handler of handlers.toReversed()) handler.opened();
      });
      return endTo(1);
    };
    const cut = (wanted) => {
      isCut = wanted;
      if (isCut) for (const close of closers) close();
    };
    const listen = async (url, accept) => {
      this.#listeners.set(url, { accept, closers });
      return { url, close: async () => void (this.#listeners.delete(url) && cut(true)) };
    };
    return { dial, listen, cut, delay: (ms) => void (delayMs = ms) };
  }
}
