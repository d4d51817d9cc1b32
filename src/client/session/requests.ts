/**
 * The commands of one session: consecutive numbers, sent in their order, each until its reply has come (docs/internals/replication.md).
 * @module
 */
import type { Request } from "../../protocol/client-messages.ts";
import type { Viewstamp } from "../../protocol/view.ts";
import type { Call, Holder } from "./call.ts";

const NOTHING: Uint8Array = new Uint8Array(0);

/** More waits here for answers: a keep-alive behind all of a large batch could come too late, over a slow connection. */
const MAX_BYTES_IN_FLIGHT = 512 * 1024;

/** An idle client acknowledges its replies once the cluster retains this much. Less is not worth a log entry. */
const ACKNOWLEDGE_BYTES = 4 * 1024;
/** What a retained reply costs beyond its body. */
const REPLY_OVERHEAD_BYTES = 64;

/** A number that has no reply yet, or whose reply has come before those of lower numbers. */
export class Pending implements Holder {
  number: number;
  /** `undefined` once given up: the number is then filled by a skip, so that later ones can go on. */
  call: Call | undefined;
  body: Uint8Array;
  /** Where it is: not sent on this connection, sent and unanswered, or answered. */
  state: "unsent" | "sent" | "answered" = "unsent";
  /** How long it was when it was sent on this connection. */
  sentBytes = 0;
  /** Whether it was last sent as a skip. */
  wasSkipped = false;
  /** What the cluster retains for its reply. */
  replyBytes = 0;
  /** Whether it may have been stamped by an earlier sending. */
  #inDoubt = false;

  constructor(number: number, body: Uint8Array, call: Call | undefined) {
    this.number = number;
    this.body = body;
    this.call = call;
  }

  abandon(): boolean {
    this.call = undefined;
    this.body = NOTHING;
    return this.mayBeDone;
  }

  get mayBeDone(): boolean {
    return this.#inDoubt || this.state !== "unsent";
  }

  /** The cluster refused it for good. Only its number is still to be filled. */
  reject(reason: (outcomeUnknown: boolean) => Error): void {
    const { call } = this;
    const outcomeUnknown = this.abandon();
    call?.failed(reason(outcomeUnknown));
  }

  /** To be sent again. `inDoubt`: what was sent may have been stamped. */
  unsend(inDoubt: boolean): void {
    this.state = "unsent";
    if (inDoubt) this.#inDoubt = true;
  }
}

export class Requests {
  /** A ring by number; it holds all from `#oldest` up to but without `#next`. */
  #ring: (Pending | undefined)[] = new Array(64).fill(undefined);
  /** All numbers before it are answered. */
  #oldest = 1;
  #next = 1;
  /** All numbers before it are sent or answered. */
  #firstUnsent = 1;
  #inFlight = 0;
  /** Of those. */
  #bytesInFlight = 0;
  /** The size of the delivered replies that no request has acknowledged or will acknowledge. */
  #unacknowledgedBytes = 0;
  /** The number of the last skip that was added only to acknowledge replies. */
  #acknowledgement = 0;

  /** `size` without a skip that only acknowledges: the numbers that count against `maxOutstanding`. */
  get outstanding(): number {
    return this.size - (this.#acknowledgement >= this.#oldest ? 1 : 0);
  }

  /** Whether the cluster retains many delivered replies, and no request is left to acknowledge them. */
  get needsAcknowledgement(): boolean {
    return this.#unacknowledgedBytes >= ACKNOWLEDGE_BYTES && this.size === 0;
  }

  /** Adds a skip, which changes nothing but carries `acknowledgedThrough` into the log. */
  acknowledge(): void {
    this.#acknowledgement = this.#next;
    this.add(NOTHING, undefined);
  }

  /** How many numbers the cluster keeps or may still have to keep a reply for. */
  get size(): number {
    return this.#next - this.#oldest;
  }

  /** Sent on this connection and unanswered. */
  get inFlight(): number {
    return this.#inFlight;
  }

  get hasUnsent(): boolean {
    return this.#firstUnsent < this.#next;
  }

  add(body: Uint8Array, call: Call | undefined): void {
    this.#unacknowledgedBytes = 0;
    if (this.size === this.#ring.length) this.#grow();
    const pending = new Pending(this.#next, body, call);
    if (call !== undefined) call.holder = pending;
    this.#ring[this.#next & (this.#ring.length - 1)] = pending;
    this.#next++;
  }

  /** Nobody has been told of a number yet: those that were given up are taken by others. */
  dropAbandoned(): void {
    const left = this.unanswered().filter(({ call }) => call !== undefined);
    this.#ring.fill(undefined);
    this.#next = this.#oldest;
    for (const pending of left) {
      pending.number = this.#next++;
      this.#ring[pending.number & (this.#ring.length - 1)] = pending;
    }
  }

  /** Hands over what is to be sent, in the order of the numbers; the rest when there are answers. */
  sendUnsent(session: Viewstamp, send: (request: Request) => void, maxInFlight: number): void {
    let number = this.#firstUnsent;
    for (; number < this.#next && this.#bytesInFlight < MAX_BYTES_IN_FLIGHT && this.#inFlight < maxInFlight; number++) {
      const pending = this.find(number);
      if (pending?.state !== "unsent") continue;
      pending.state = "sent";
      pending.sentBytes = pending.body.length;
      this.#bytesInFlight += pending.sentBytes;
      this.#inFlight++;
      const skip = pending.call === undefined;
      pending.wasSkipped = skip;
      send({ type: "request", session, number, acknowledgedThrough: this.#oldest - 1, skip, body: pending.body });
    }
    this.#firstUnsent = number;
  }

  #endFlight({ state, sentBytes }: Pending): void {
    if (state !== "sent") return;
    this.#inFlight--;
    this.#bytesInFlight -= sentBytes;
  }

  /** The number, unless its reply has come already. */
  find(number: number): Pending | undefined {
    if (number < this.#oldest || number >= this.#next) return undefined;
    const pending = this.#ring[number & (this.#ring.length - 1)];
    return pending?.state === "answered" ? undefined : pending;
  }

  /** Its reply has come. Gives the call that waits for it; nothing for a reply that came before. */
  answered(number: number, replyBytes: number): Call | undefined {
    const pending = this.find(number);
    if (pending === undefined) return undefined;
    const { call } = pending;
    this.#endFlight(pending);
    pending.state = "answered";
    pending.replyBytes = replyBytes + REPLY_OVERHEAD_BYTES;
    pending.call = undefined;
    pending.body = NOTHING;
    this.#advance();
    return call;
  }

  /** It was refused and is to be sent again. */
  refused(pending: Pending, mayBeLogged: boolean): void {
    this.#endFlight(pending);
    pending.unsend(mayBeLogged);
    if (pending.number < this.#firstUnsent) this.#firstUnsent = pending.number;
  }

  /** The connection is gone: everything unanswered is to be sent again. */
  resendAll(): void {
    for (const pending of this.unanswered()) {
      if (pending.state === "sent") pending.unsend(true);
    }
    this.#inFlight = 0;
    this.#bytesInFlight = 0;
    this.#firstUnsent = this.#oldest;
  }

  /** In the order of the numbers. */
  unanswered(): Pending[] {
    const list: Pending[] = [];
    for (let number = this.#oldest; number < this.#next; number++) {
      const pending = this.find(number);
      if (pending !== undefined) list.push(pending);
    }
    return list;
  }

  /** Rejects every call that waits here; the numbers stay. */
  failAll(reason: (outcomeUnknown: boolean) => Error): void {
    for (const pending of this.unanswered()) {
      if (pending.call !== undefined) pending.reject(reason);
    }
  }

  #advance(): void {
    const mask = this.#ring.length - 1;
    while (this.#oldest < this.#next && this.#ring[this.#oldest & mask]?.state === "answered") {
      this.#unacknowledgedBytes += (this.#ring[this.#oldest & mask] as Pending).replyBytes;
      this.#ring[this.#oldest & mask] = undefined;
      this.#oldest++;
    }
    if (this.#firstUnsent < this.#oldest) this.#firstUnsent = this.#oldest;
  }

  #grow(): void {
    const grown: (Pending | undefined)[] = new Array(this.#ring.length * 2).fill(undefined);
    for (let number = this.#oldest; number < this.#next; number++) {
      grown[number & (grown.length - 1)] = this.#ring[number & (this.#ring.length - 1)];
    }
    this.#ring = grown;
  }
}
