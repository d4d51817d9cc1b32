/**
 * Implements the `ctx` argument of handlers, which gives them the time, random numbers and `notify`. Each machine
 * reuses one such object for every log entry, to save allocations. A user's handler gets a copy.
 * @module
 */

import { encodeNotice } from "../../protocol/calls.ts";
import { ViewstampError } from "../../protocol/errors.ts";
import type { EntryContext, Notice } from "../../protocol/machine.ts";
import { FEATURE_LEVELS } from "../../protocol/machine-versions.ts";
import { parseSessionId, type SessionId } from "../../protocol/session.ts";
import { UNKNOWN_SUBJECT } from "../../protocol/subject.ts";
import { ORIGIN, type Viewstamp } from "../../protocol/view.ts";
import type { Outbox } from "../contracts/services.ts";
import type { CommandContext, JobAdder, SessionEndContext } from "../definitions/definition.ts";
import type { SubjectReader } from "../runner/subject.ts";
import type { Stream } from "./random-streams.ts";

const NO_NOTICES: readonly Notice[] = [];

export class ReusableContext implements CommandContext, JobAdder, SessionEndContext {
  now = 0;
  date: number | undefined;
  viewstamp: Viewstamp = ORIGIN;
  session: SessionId = "";
  isLost = false;
  /** The functions are bound, so that a handler can destructure its context. */
  readonly random: () => number;
  readonly notify: (session: SessionId, value: unknown) => void;
  readonly addJob: JobAdder["addJob"];
  /** For the built-in machines. */
  readonly hasLevel: (featureLevel: number) => boolean;
  #outbox: Outbox | undefined;
  #subject: SubjectReader | undefined;
  #version = 0;
  #isActive = false;
  #notices: Notice[] | undefined;
  #random: Stream | undefined;
  #entry!: EntryContext;

  constructor(
    machine: string,
    maxNoticeBytes: number,
    hasLevel: (featureLevel: number) => boolean,
    secretStream: (context: EntryContext) => Stream | undefined,
  ) {
    this.hasLevel = hasLevel;
    this.random = () => {
      this.#check();
      this.#random ??= secretStream(this.#entry) ?? new Sfc32(this.viewstamp);
      return this.#random.next();
    };
    this.addJob = (queue, data, options) => {
      this.#check();
      if (this.#outbox === undefined)
        throw new TypeError("addJob works in the commands and ticks of a machine whose definition has queues");
      this.#outbox.add(queue, data, options);
    };
    this.notify = (session, value) => {
      this.#check();
      if (parseSessionId(session) === undefined) throw new ViewstampError("InvalidInput", "notify needs a session id");
      const body = encodeNotice(machine, value);
      if (body.length > maxNoticeBytes) {
        throw new ViewstampError("InvalidInput", `a notice has at most ${maxNoticeBytes} bytes`);
      }
      (this.#notices ??= []).push({ session, body });
    };
  }

  begin(context: EntryContext, version: number, date: number | undefined, session: SessionId, isLost = false): this {
    this.#version = version;
    this.#entry = context;
    this.now = context.now;
    this.date = date;
    this.viewstamp = context.viewstamp;
    this.session = session;
    this.isLost = isLost;
    this.#isActive = true;
    return this;
  }

  /** A getter, so that `{ ...ctx }` omits it, as it did when older logs were written. */
  get version(): number {
    return this.#version;
  }

  get subject(): string | undefined {
    return this.#subject?.read();
  }

  /** Returns a copy that a user's handler may spread or extend. Older feature levels use the shared object itself. */
  forUser(): CommandContext & JobAdder & SessionEndContext {
    const { now, date, version, viewstamp, session, isLost, random, notify, addJob, hasLevel } = this;
    if (!hasLevel(FEATURE_LEVELS.ownContexts)) return this;
    const reader = this.#subject;
    const subject = reader?.given;
    const own = { now, date, version, viewstamp, session, isLost, random, notify, addJob, hasLevel, subject };
    return own.subject === UNKNOWN_SUBJECT ? Object.defineProperty(own, "subject", { get: () => reader!.read() }) : own;
  }

  /** Gives the handler a subject until the end of this entry. */
  calledBy(subject: SubjectReader): SubjectReader {
    this.#subject = subject;
    return subject;
  }

  /** Allows `addJob` until the end of this entry. */
  collectIn(outbox: Outbox): Outbox {
    this.#outbox = outbox;
    return outbox;
  }

  /** Returns the notices of this entry. The context is invalid until the next `begin`. */
  end(): readonly Notice[] {
    const notices = this.#notices ?? NO_NOTICES;
    this.#isActive = false;
    this.#notices = undefined;
    this.#random = undefined;
    this.#outbox = undefined;
    this.#subject = undefined;
    return notices;
  }

  /** Code that outlives its handler would run at a different point of the log on each replica. */
  #check(): void {
    if (!this.#isActive) throw new ViewstampError("MachineFailed", "a context was used after its handler had returned");
  }
}

/** sfc32 by Chris Doty-Humphrey (PractRand), seeded as there with three words and 15 rounds. */
export class Sfc32 {
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  /** Each `stream` gives other numbers for the same entry. */
  constructor({ vid, seqno }: Viewstamp, stream = 0) {
    this.#a = vid | 0;
    this.#b = seqno | 0;
    this.#c = (Math.floor(vid / 2 ** 32) << 11) ^ Math.floor(seqno / 2 ** 32) ^ stream;
    for (let round = 0; round < 15; round++) this.#word();
  }

  /** A number in [0, 1) with 53 random bits. */
  next(): number {
    const high = this.#word() >>> 5;
    const low = this.#word() >>> 6;
    return (high * 2 ** 26 + low) / 2 ** 53;
  }

  #word(): number {
    const word = (((this.#a + this.#b) | 0) + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = (this.#c << 21) | (this.#c >>> 11);
    this.#c = (this.#c + word) | 0;
    return word;
  }
}
