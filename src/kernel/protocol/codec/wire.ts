/**
 * Converts the messages between clients and nodes to frames and back. Decoding validates each message as far as
 * possible without context, and throws `BadMessage` for any other bytes. Decoded bodies are views of the frame.
 * @module
 */
import type { ClientMessage, ConnectionMessage, ServerMessage } from "../client-messages.ts";
import { clientCodecs, serverCodecs } from "./wire-client.ts";
import { type FrameCodec, frameCodec } from "./wire-frame.ts";

type ClientFrameMessage = ClientMessage | ConnectionMessage;

const client: FrameCodec<ClientFrameMessage> = frameCodec(clientCodecs);
const server: FrameCodec<ServerMessage> = frameCodec(serverCodecs);

export function encodeClientFrame(messages: readonly ClientFrameMessage[]): Uint8Array<ArrayBuffer> {
  return client.encode(messages);
}

export function encodeClientFrames(
  messages: readonly ClientFrameMessage[],
  maxBytes?: number,
): Uint8Array<ArrayBuffer>[] {
  return client.encodeMany(messages, maxBytes);
}

/** @throws {ViewstampError} `BadMessage` */
export function decodeClientFrame(frame: Uint8Array): ClientFrameMessage[] {
  return client.decode(frame);
}

export function encodeServerFrame(messages: readonly ServerMessage[]): Uint8Array<ArrayBuffer> {
  return server.encode(messages);
}

export function encodeServerFrames(messages: readonly ServerMessage[], maxBytes?: number): Uint8Array<ArrayBuffer>[] {
  return server.encodeMany(messages, maxBytes);
}

/** @throws {ViewstampError} `BadMessage` */
export function decodeServerFrame(frame: Uint8Array): ServerMessage[] {
  return server.decode(frame);
}
