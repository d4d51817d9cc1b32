/**
 * Reads the messages on a connection. The decoders are no public API, and main.ts finds them in an installed package.
 * @module
 */
import type { AcquireReply, LockNotice } from "viewstamp/locks";
import {
  decodeCall,
  decodeClientFrame,
  decodeHello,
  decodeNotice,
  decodePeerFrame,
  decodeReply,
  decodeServerFrame,
} from "../../../src/entry/playground-decoders.ts";

export type Message = ReturnType<typeof decodePeerFrame | typeof decodeClientFrame | typeof decodeServerFrame>[number];

export class Wiretap {
  #role: "peer" | "client" | undefined;
  #isWelcomed = false;

  /** The first frame in each direction is the handshake, and an empty frame is a probe. Neither has messages. */
  read(frame: Uint8Array, sender: "dialer" | "listener"): readonly Message[] {
    if (this.#role === undefined) this.#role = decodeHello(frame).role;
    else if (sender === "listener" && !this.#isWelcomed) this.#isWelcomed = true;
    else if (frame.length > 0 && this.#role === "peer") return decodePeerFrame(frame);
    else if (frame.length > 0) return sender === "dialer" ? decodeClientFrame(frame) : decodeServerFrame(frame);
    return [];
  }
}

/** The name of a request's command, such as `acquire`. */
export const commandOf = (body: Uint8Array): string => decodeCall(body).name;

export const noticeOf = (body: Uint8Array): LockNotice => decodeNotice(body).value as LockNotice;

/** `undefined` for the reply to any other command than `acquire`. */
export function acquireStatusOf(body: Uint8Array): AcquireReply["status"] | undefined {
  const reply = decodeReply(body);
  return reply.type === "ok" ? (reply.value as Partial<AcquireReply> | undefined)?.status : undefined;
}
