// All machines behind the system machine, stepped by hand.

import { replicated } from "../../../src/kernel/machine/replicated.ts";
import { decodeNotice, decodeReply, encodeCall } from "../../../src/kernel/protocol/calls.ts";
import { withSystem } from "../../../src/services/assembly/machines.ts";
import { viewstampJobs } from "../../../src/services/jobs/machine/machine.ts";
import { kv } from "../../../src/services/kv/machine.ts";
import { locks } from "../../../src/services/locks/machine/machine.ts";
import type { Loose } from "../jobs/support.ts";

export const SESSION = "1.1";

/** The value of a reply, or its code. */
function outcomeOf(bytes: Uint8Array): Loose {
  const reply = decodeReply(bytes);
  return reply.type === "ok" ? reply.value : reply.code;
}

export class SteppedMachines {
  readonly machine;
  notices: Loose[] = [];
  now = 0;
  calendarOffset: number | undefined = 1e12;
  #seqno = 10;

  constructor(machines: Loose[] = [locks, kv, viewstampJobs], level?: number) {
    this.machine = replicated(withSystem(machines, level));
  }

  get state(): string {
    return Buffer.concat([...{ [Symbol.iterator]: () => this.machine.snapshot() }]).toString("hex");
  }

  run(machine: string, name: string, input: unknown, session = SESSION) {
    const body = encodeCall(machine, name, input, machine === "~system" ? 3 : 1);
    const { reply, notices } = this.machine.apply(body, session, this.next());
    this.notices = notices.map(({ body }) => decodeNotice(body).value);
    return outcomeOf(reply);
  }

  ask(machine: string, name: string, input: unknown) {
    const body = encodeCall(machine, name, input);
    return outcomeOf(this.machine.query(body, this.now, undefined, undefined, undefined, this.calendarOffset));
  }

  tick(): void {
    this.machine.tick(this.next(), { kind: "due" });
  }

  commit(input: unknown, session = SESSION) {
    return this.run("~system", "commit", input, session);
  }

  /** Returns an item for `holding`. */
  acquire(name: string, more = {}, session = SESSION) {
    const input = { name, xid: this.#seqno, mode: "exclusive", how: "wait", owner: "", keep: false, ageMs: 0, ...more };
    return { name, session, token: this.run("locks", "acquire", input, session).token, release: true };
  }

  /** Adds and takes a job, and returns its attempt. */
  begin(id: string) {
    this.run("viewstampJobs", "add", { queue: "q", id });
    const { jobs } = this.run("viewstampJobs", "work", { queue: "q", worker: 1, take: 1, outcomes: [] });
    return { queue: "q", id, token: jobs[0].token };
  }

  next() {
    return { now: this.now, viewstamp: { vid: 1, seqno: ++this.#seqno }, calendarOffset: this.calendarOffset };
  }
}
