// The jobs machine, stepped by hand with a date that the test sets.
import * as assert from "uvu/assert";
import { viewstampJobs } from "../../../src/entry/jobs.ts";
import { checkInput } from "../../../src/kernel/machine/checks/input.ts";
import { decodeValue, encodeValue } from "../../../src/kernel/protocol/codec/values.ts";

// biome-ignore lint/suspicious/noExplicitAny: tests read decoded replies and pass bad input
export type Loose = any;

const sent = (value) => decodeValue(encodeValue(value)) as Loose;

export class Replica {
  machine: Loose;
  state: Loose;
  date = Date.parse("2030-01-01T00:00:00Z");
  seqno = 0;
  notices: Loose[] = [];

  constructor(machine: Loose = viewstampJobs) {
    this.machine = machine;
    this.state = machine.init();
  }

  #context(more = {}) {
    const notify = (session, notice) => this.notices.push({ session, ...sent(notice) });
    return { now: 0, date: this.date, viewstamp: { vid: 1, seqno: ++this.seqno }, notify, ...more };
  }

  run(name: string, input: unknown, session = "1.1") {
    checkInput(this.machine, "command", name, input);
    const reply = encodeValue(this.machine.commands[name](this.state, sent(input), this.#context({ session })));
    assert.ok(reply.length < 250 * 1024, "the reply fits the default maxBodyBytes");
    return decodeValue(reply) as Loose;
  }

  ask(name: string, input?: unknown, mayRead?: (name: string) => boolean) {
    checkInput(this.machine, "query", name, input);
    return sent(this.machine.queries[name](this.state, input, { now: 0, date: this.date, mayRead }));
  }

  add(id: string, options = {}) {
    return this.run("add", { queue: "q", id, ...options });
  }

  work(session: string, take: number, outcomes: unknown[] = [], more = {}) {
    return this.run("work", { queue: "q", worker: 1, take, outcomes, ...more }, session);
  }

  stateOf(id: string) {
    return this.ask("get", { queue: "q", id })?.state;
  }

  endSession(session: string, isLost = true) {
    this.machine.sessionEnded(this.state, session, this.#context({ isLost }));
  }

  /** The primary's tick that makes finished jobs give up their data. */
  drop(keepBytes: number) {
    this.machine.snapshot.account.onTick(this.state, { keepBytes }, this.#context());
  }

  get deadline() {
    return this.machine.calendarDeadline(this.state);
  }

  /** Moves the date, and runs the ticks that are due. */
  advance(ms: number) {
    this.date += ms;
    while (this.deadline <= this.date) this.machine.tick(this.state, this.#context());
  }

  /** The sessions that were woken since the last call. */
  woken() {
    return this.notices.splice(0).flatMap(({ type, session }) => (type === "wake" ? [session] : []));
  }

  snapshot() {
    return Array.from(this.machine.snapshot(this.state), sent);
  }

  restored() {
    const restoration = this.machine.restore();
    for (const slice of this.snapshot()) restoration.chunk(slice);
    return Object.assign(new Replica(this.machine), {
      state: restoration.finish(),
      date: this.date,
      seqno: this.seqno,
    });
  }
}

/** Stages a value of this many bytes, and returns its `parts`. */
export function stage(replica: Replica, queue: string, bytes: number, session = "1.1") {
  const ref = { queue, number: replica.seqno };
  const parts = replica.run("stage", { ...ref, bytes, use: "work" }, session);
  for (let at = 0; at < bytes; at += 4096)
    replica.run("stagePart", { ...ref, index: at / 4096, part: new Uint8Array(Math.min(4096, bytes - at)) }, session);
  return parts;
}

export const done = ({ id, token }, result?: unknown) => ({ id, token, ok: true, result });
export const failed = ({ id, token }, error = "boom") => ({ id, token, ok: false, error });
export const ids = ({ jobs }) => jobs.map(({ id }) => id);

export function gate<Value = void>() {
  let open!: (value: Value) => void;
  return Object.assign(new Promise<Value>((resolve) => (open = resolve)), { open });
}
