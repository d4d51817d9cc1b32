/**
 * The primary's side of the stream in `openTest`. Every cut is whole, and follows its entry at once.
 * @module
 */

import type { Call } from "../kernel/client/session/call.ts";
import type { MemberPull } from "../kernel/client/session/members.ts";
import { ClientStream, type StreamLink } from "../kernel/client/session/stream.ts";
import type { Pull } from "../kernel/client/session/subscriptions.ts";
import type { Thrown } from "../kernel/protocol/client-messages.ts";
import { fingerprintOf } from "../kernel/protocol/fingerprint.ts";
import type { TestClock } from "./clock.ts";

type Read = (query: Uint8Array) => [body: Uint8Array, thrown: Thrown | undefined];

export class TestStream {
  readonly client: ClientStream;
  readonly #pulls: () => Iterable<Pull>;
  readonly #read: Read;
  readonly #link: StreamLink = { welcome: { hasStreams: true }, send() {} };
  #turn = 0;

  /** `pulls` gives the waiting pulls, of which those of stores are the members. */
  constructor(clock: TestClock, pulls: () => Iterable<Pull>, read: Read) {
    this.#pulls = pulls;
    this.#read = read;
    this.client = new ClientStream({
      nextXid: () => ++this.#turn,
      session: () => undefined,
      due: () => clock.afterIteration(() => this.cut()),
    });
  }

  /** The next cut then begins a turn, which includes the command. */
  executed({ guess }: Call): void {
    if (guess !== undefined) guess.place = [this, { number: 0, state: "answered", mayBeDone: true }];
  }

  cut(): void {
    const { client } = this;
    const members = [...this.#pulls()].filter(({ member }) => member && (member.isJoined || client.join(member)));
    client.send(this.#link);
    const xid = this.#turn;
    if (xid === 0) return;
    for (const pull of members) {
      const [body, thrown] = this.#read(pull.body);
      if (fingerprintOf(body) !== pull.known)
        client.streamed(pull as MemberPull, { type: "streamed", xid, member: 0, number: 0, body }, thrown);
    }
    client.reached({ type: "reached", xid, number: 0, isWhole: true });
  }
}
