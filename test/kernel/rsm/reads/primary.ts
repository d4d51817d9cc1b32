// A primary's subscriptions on a real machine, with a clock and clients that the test drives.
import { replicated } from "../../../../src/kernel/machine/replicated.ts";
import { decodeReply, encodeCall } from "../../../../src/kernel/protocol/calls.ts";
import { fingerprintOf } from "../../../../src/kernel/protocol/fingerprint.ts";
import { CORE_DEFAULTS } from "../../../../src/kernel/protocol/options.ts";
import { Subscriptions } from "../../../../src/kernel/rsm/reads/subscriptions.ts";
import { SliceScheduler } from "../../../../src/kernel/rsm/scheduler.ts";
import { withSystem } from "../../../../src/services/assembly/machines.ts";

export class Primary {
  readonly machine;
  table: Subscriptions;
  now = 0;
  runs = 0;
  messages = 0;
  /** Each watcher that is not paused, by the xid under which it waits. */
  readonly waiting = new Map();
  readonly #options;
  readonly #applied = { seqno: 1 };
  #answers = [];
  #xids = 0;
  #goesOn = false;

  constructor(definition, options = {}) {
    this.machine = replicated(withSystem([definition]));
    this.machine.begin(this.versions(1));
    this.#options = options;
    this.table = this.#newTable();
  }

  versions(version) {
    return this.machine.versions.map((one) => (one.name === "m" ? { name: "m", version } : one));
  }

  #newTable() {
    const [{ machine }, applied] = [this, this.#applied];
    const run = (body, time, asker, onThrown, onTimeRead) => {
      this.runs++;
      return machine.query(body, time, asker, onThrown, onTimeRead, 0);
    };
    const scheduler = new SliceScheduler({ sliceEntries: 8, sliceSessions: 1 }, undefined);
    return new Subscriptions({
      state: Object.defineProperty({ machine, applied }, "appliedSeqno", { get: () => applied.seqno }),
      options: { ...CORE_DEFAULTS, ...this.#options },
      slowQueries: { run },
      output: { answer: (_client, message) => message.type === "published" && this.#answers.push(message) },
      scheduler: Object.assign(scheduler, { requestContinue: () => void (this.#goesOn = true) }),
    });
  }

  entry() {
    return { now: this.now, calendarOffset: 0, viewstamp: { vid: 1, seqno: ++this.#applied.seqno } };
  }

  execute(name, input) {
    this.machine.apply(encodeCall("m", name, input), "1.1", this.entry());
  }

  /** A watcher with `isPaused` takes its next result, and then waits for `ask`. */
  watch(name, input, own = {}) {
    const watcher = { client: 1, keeps: true, body: encodeCall("m", name, input), known: "", results: 0, ...own };
    this.ask(watcher);
    return watcher;
  }

  ask(watcher) {
    const { client, known, xid: parked } = watcher;
    const xid = (watcher.xid = ++this.#xids);
    this.waiting.set(xid, watcher);
    const resumed = watcher.keeps && known !== "" ? this.table.resume(client, { xid, known, parked }) : undefined;
    this.table.confirmed(resumed ?? this.table.add(client, watcher), this.now);
  }

  leave({ client, xid }) {
    this.waiting.delete(xid);
    this.table.withdraw(client, xid);
  }

  /** Their clients subscribe again. */
  refused(subscribers) {
    for (const { xid } of subscribers) {
      const watcher = this.waiting.get(xid);
      this.waiting.delete(xid);
      this.ask(watcher);
    }
  }

  failOver() {
    const cancelled = this.table.cancel();
    this.table = this.#newTable();
    this.refused(cancelled);
  }

  /** One slice. `check` sees each watcher that has got a result. */
  step(check = (_watcher, _before) => {}) {
    this.#goesOn = false;
    this.table.advance(this.now, () => this.now);
    for (const { xid, others = [], body } of this.#answers.splice(0)) {
      this.messages++;
      this.#goesOn = true;
      for (const one of [xid, ...others]) {
        const watcher = this.waiting.get(one);
        const before = watcher.known;
        this.waiting.delete(one);
        Object.assign(watcher, { known: fingerprintOf(body), value: decodeReply(body).value });
        watcher.results++;
        check(watcher, before);
        if (!watcher.isPaused) this.ask(watcher);
      }
    }
  }

  /** Does all work that is due by `ms` from now. */
  settle(ms = 0, check = undefined) {
    this.now += ms;
    do this.step(check);
    while (this.#goesOn || this.table.dueAt <= this.now);
  }
}
