// The reference of the law: a plain list of what was published, against which each subscription is checked.
import assert from "node:assert/strict";
import { createChannels } from "../../../src/entry/channels.ts";

export const idOf = (message) => (Array.isArray(message) ? message : JSON.parse(new TextDecoder().decode(message)))[0];

export class Ledger {
  /** `version` is the place in the cluster's order, once the message is acknowledged. */
  sent = [];
  subscribers = [];
  /** Messages that came from a snapshot. */
  replayed = 0;

  publisher(client) {
    let last = {};
    const channels = createChannels({ ...client, transact: async (input) => (last = await client.transact(input)) });
    const settle = (records, promise) =>
      promise.then(
        ({ version }) => records.map((record) => Object.assign(record, { version })),
        (error) => records.map((record) => Object.assign(record, { error })),
      );
    return {
      publish: (channel, size = 0) => {
        const record = this.#record(channel, size);
        return settle(
          [record],
          channels.publish(channel, record.message).then(() => last),
        );
      },
      commit: (names) => {
        const records = names.map((channel) => this.#record(channel, 0));
        const writes = records.map(({ channel, message }) => createChannels(client).toWrite(channel, message));
        return settle(records, client.transact({ writes: writes.reverse() }));
      },
    };
  }

  #record(channel, size) {
    const id = this.sent.length;
    const json = [id, "é\n".repeat(size)];
    this.sent.push({ id, channel, message: id % 7 === 3 ? new TextEncoder().encode(JSON.stringify(json)) : json });
    return this.sent[id];
  }

  async subscribe(client, to) {
    const earlier = new Set(this.sent.filter(({ version }) => version !== undefined));
    const one = { to, earlier, heard: [], errors: [], sentAtGap: 0, from: 0 };
    let source = {};
    async function* watch(options) {
      for await (source of client.watch(options)) yield source;
    }
    const listener = (message, { channel }) => {
      if (source.type === "snapshot") this.replayed++;
      one.heard.push({ message, channel, sentAtGap: one.sentAtGap });
    };
    await createChannels({ ...client, watch }).subscribe(to, listener, {
      timeoutMs: Infinity,
      onError: (error) => one.errors.push(error),
      onGap: () => (one.sentAtGap = this.sent.length),
    });
    one.from = this.sent.length;
    this.subscribers.push(one);
    return one;
  }

  /** Returns how many messages were missed. A gap excuses only those that were published before it was reported. */
  check() {
    let missed = 0;
    for (const { to, earlier, from, heard, errors, sentAtGap } of this.subscribers) {
      assert.deepEqual(errors, []);
      const matches = ({ channel }) => (typeof to === "string" ? channel === to : channel.startsWith(to.prefix));
      const due = this.sent.filter((one) => one.version !== undefined && matches(one) && !earlier.has(one));
      due.sort((a, b) => a.version - b.version || a.id - b.id);
      const skip = (count, excused) => {
        for (const { id } of due.splice(0, count).filter((one) => one.id >= from)) {
          assert.ok(id < excused, `message ${id} was lost in silence`);
          missed++;
        }
      };
      const seen = new Set();
      for (const { message, channel, sentAtGap: excused } of heard) {
        const id = idOf(message);
        const record = this.sent[id];
        assert.deepEqual([message, channel], [record.message, record.channel]);
        assert.ok(matches(record) && !seen.has(id), `message ${id} came twice, or from another channel`);
        seen.add(id);
        if (record.error?.outcomeUnknown) continue;
        assert.ok(due.includes(record), `message ${id} was refused, or is old or out of order`);
        skip(due.indexOf(record), excused);
        due.shift();
      }
      skip(due.length, sentAtGap);
    }
    return missed;
  }
}
